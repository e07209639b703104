package worker

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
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

// Launches that wait for the authorizer don't each keep a copy of their FrameworkInfo in memory.
func TestWaitingLaunches(t *testing.T) { //nolint:paralleltest // it measures the heap
	framework, _ := proto.Marshal(&mesos.FrameworkInfo{User: new(""), Name: new(""), WebuiUrl: new(string(make([]byte, 31<<10)))})
	task, _ := proto.Marshal(&mesos.TaskInfo{Name: new(""), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("a")}})
	synctest.Test(t, func(t *testing.T) {
		port := &Authorizer{Ctx: t.Context(), Control: auth.NewControl(undecided{}), Timeout: time.Minute, Post: func(agent.Event) {}}
		before := heapMB()
		for range 1000 {
			port.Authorize(agent.Authorize{Framework: framework, Task: task, Trusts: runas.OnlyAsUser})
		}
		synctest.Wait()
		if grown := heapMB() - before; grown > 10 {
			t.Errorf("1,000 launches take %d MB", grown)
		}
	})
}

func heapMB() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc >> 20)
}
