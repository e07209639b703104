package daemon

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// undecided is an authorizer that never answers.
type undecided struct{ authorizer.Authorizer }

func (undecided) Authorize(ctx context.Context, _ authorizer.Request) (authorizer.Answer, error) {
	<-ctx.Done()
	return authorizer.Answer{}, ctx.Err()
}

func heapMB() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc >> 20)
}

// Launches that wait for the state machine or the authorizer don't each have a copy of their framework.
func TestWaitingLaunches(t *testing.T) { //nolint:paralleltest // it measures the heap
	framework, _ := proto.Marshal(&mesos.FrameworkInfo{User: new(""), Name: new(""), WebuiUrl: new(string(make([]byte, 31<<10)))})
	task, _ := proto.Marshal(&mesos.TaskInfo{Name: new(""), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("a")}})
	synctest.Test(t, func(t *testing.T) {
		machine := agent.New(agent.Config{Info: &mesos.AgentInfo{}}, agent.Recovered{}, now())
		a := &agentDaemon{
			loop: effect.NewLoop(machine, now, func(context.Context, []agent.Effect) error { return nil }, agent.EventName),
			conf: &config.Agent{LaunchTimeout: time.Minute}, control: auth.NewControl(undecided{}),
		}
		port, before := newAuthorizerPort(t.Context(), a), heapMB()
		for range 1000 {
			run := &linkv1.RunTask{FrameworkInfo: slices.Clone(framework), TaskInfo: task}
			agentLink{a}.Received("c", &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: run}})
			port.Authorize(agent.Authorize{Framework: run.FrameworkInfo, Task: task, Trusts: runas.OnlyAsUser})
		}
		for a.inbox.turn() {
		}
		defer func() { go func() { _ = a.loop.Run(t.Context()) }() }() // the inbox waits for it
		synctest.Wait()
		if grown := heapMB() - before; grown > 10 || a.loop.Len() != 1000 {
			t.Errorf("%d launches take %d MB", a.loop.Len(), grown)
		}
	})
}
