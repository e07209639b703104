package daemon

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// outcome is what a sequence of messages does to an agent. Repeats change nothing, but each message only affects the launch that came before it.
type outcome map[string]int64

func (o outcome) apply(msg *linkv1.ToAgent) {
	run := func(framework, task string) string {
		return fmt.Sprint(framework, "/", task, " #", o["latest "+framework+"/"+task])
	}
	switch m := msg.Body.(type) {
	case *linkv1.ToAgent_RunTask:
		framework, _, tasks := msg.Launches()
		o["latest "+framework+"/"+tasks[0]] = int64(m.RunTask.GetNumber())
		o["shutdowns before "+run(framework, tasks[0])] = o["shutdowns of "+framework]
	case *linkv1.ToAgent_KillTask:
		var policy mesos.KillPolicy
		_ = proto.Unmarshal(m.KillTask.GetKillPolicy(), &policy)
		key := fmt.Sprint("kill of ", run(m.KillTask.GetFrameworkId(), m.KillTask.GetTaskId()), m.KillTask.GetKilledBy(), policy.GracePeriod == nil)
		if old, ok := o[key]; !ok || policy.GetGracePeriod().GetNanoseconds() < old {
			o[key] = policy.GetGracePeriod().GetNanoseconds()
		}
	case *linkv1.ToAgent_ShutdownExecutor:
		o["shutdown of "+run(m.ShutdownExecutor.GetFrameworkId(), m.ShutdownExecutor.GetExecutorId())] = 1
	case *linkv1.ToAgent_Acknowledge:
		o["acknowledgement of "+run(m.Acknowledge.GetFrameworkId(), m.Acknowledge.GetTaskId())+string(m.Acknowledge.GetUuid())] = 1
	case *linkv1.ToAgent_ShutdownFramework:
		o["shutdowns of "+m.ShutdownFramework.GetFrameworkId()]++
	case *linkv1.ToAgent_UpdateFramework:
		o["description of "+m.UpdateFramework.GetFrameworkId()] = int64(len(m.UpdateFramework.GetFrameworkInfo()))
		if m.UpdateFramework.GetSubscribed() {
			o["subscription of "+m.UpdateFramework.GetFrameworkId()] = 1
		}
	}
}

// randomMessage returns a master's nth message. sent is the outcome of its earlier messages. A framework's ID gets a new owner after each shutdown.
func randomMessage(r *rand.Rand, n uint64, sent outcome) *linkv1.ToAgent {
	framework, task := []string{"m0", "m1", "s", "unknown"}[r.IntN(4)], fmt.Sprint(r.IntN(3))
	switch kind := r.IntN(200); {
	case kind == 0:
		return shutdownOf(framework)
	case kind < 50:
		msg := launchOf([]string{"mallory", "shop", ""}[(sent["shutdowns of "+framework]+int64(len(framework)))%3], framework, task)
		msg.GetRunTask().Number = n
		return msg
	case kind < 120:
		msg := killIn(framework, task)
		if grace := r.Int64N(5); grace > 0 {
			msg.GetKillTask().KillPolicy, _ = proto.Marshal(&mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: &grace}})
		}
		msg.GetKillTask().KilledBy = []string{"", linkv1.ByMaster}[r.IntN(2)]
		return msg
	case kind < 140:
		return &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: framework, ExecutorId: task}}}
	case kind < 180:
		uuid := fmt.Append(nil, sent["latest "+framework+"/"+task], r.IntN(2))
		return &linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{FrameworkId: framework, TaskId: task, Uuid: uuid}}}
	}
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{
		UpdateFramework: &linkv1.UpdateFramework{FrameworkId: framework, FrameworkInfo: make([]byte, r.IntN(100)), Subscribed: r.IntN(50) == 0},
	}}
}

// stuckLoop returns a loop that never catches up, so that the test decides when turns begin.
func stuckLoop(t *testing.T) *agentLoop {
	loop := effect.NewLoop(&recorder{}, now, func(context.Context, []agent.Effect) error { return nil }, agent.EventName)
	loop.Post(agent.Started{})
	t.Cleanup(func() { _ = loop.Run(t.Context()) })
	return loop
}

// No matter when the turns begin, the messages have the same outcome as if the agent had handled all of them in order.
func TestInboxActsLikeDeliveryInOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		r, loop, in, want, got := rand.New(rand.NewPCG(seed, 0)), stuckLoop(t), &inbox{}, outcome{}, outcome{}
		perTurn := 1 << (seed % 12)
		for n := range uint64(3000) {
			msg := randomMessage(r, n+1, want)
			want.apply(msg)
			if in.add(loop, msg, func() { got.apply(msg) }); r.IntN(perTurn) == 0 && in.queues != nil {
				in.turn()
			}
		}
		for in.turn() {
		}
		if !maps.Equal(got, want) {
			maps.DeleteFunc(want, func(key string, value int64) bool { v, ok := got[key]; return ok && v == value })
			t.Fatalf("with seed %d, the outcome lacks %.500s", seed, fmt.Sprint(want))
		}
	}
}
