package daemon

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// machineWith returns a state machine that has a task of each framework. principals are by framework ID.
func machineWith(principals map[string]string) *agent.Agent {
	config := agent.Config{Info: &mesos.AgentInfo{Hostname: new("host")}, Random: rand.New(rand.NewPCG(1, 2))}
	machine := agent.New(config, agent.Recovered{AgentID: "A"}, now())
	say := func(msg *linkv1.ToAgent) { machine.Step(now(), agent.MasterMessage{Conn: "c", Msg: msg}) }
	machine.Step(now(), agent.Started{})
	machine.Step(now(), agent.MasterConnected{Conn: "c", Welcome: &linkv1.Welcome{}})
	say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: "A", Reregistered: true}}})
	for framework, principal := range principals {
		msg := launchBy(principal, framework)
		msg.GetRunTask().TaskInfo, _ = proto.Marshal(&mesos.TaskInfo{
			Name: new(""), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("A")},
		})
		say(msg)
	}
	return machine
}

// Messages for executors don't pile up while the state machine is stuck, and have room again afterwards. A principal can't take the
// room of others, and gets no more with more frameworks. Fewer messages wait if its tasks have used up most of its quota.
func TestWaitingMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		machine := machineWith(map[string]string{"m1": "mallory", "m2": "mallory", "s": "shop"})
		a := &agentDaemon{loop: effect.NewLoop(machine, now, func(context.Context, []agent.Effect) error { return nil }, agent.EventName)}
		const limit = 48 << 20
		a.quota = agent.NewQuota(limit)
		a.quota.Charge("mallory", limit-8<<20)
		data := make([]byte, 1<<20)
		send := func(framework string, n int) (admitted int) {
			before := a.loop.Len()
			for range n {
				m := &linkv1.FrameworkMessage{FrameworkId: framework, Data: data}
				agentLink{a}.Received("c", &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: m}})
			}
			return a.loop.Len() - before
		}
		for frameworks, want := range map[[2]string]int{{"m1", "m2"}: 7, {"unknown1", "unknown2"}: 47} {
			if n := send(frameworks[0], 100) + send(frameworks[1], 100); n != want {
				t.Errorf("%d messages of %s wait, want %d", n, frameworks, want)
			}
		}
		if n := send("s", 32); n != 32 {
			t.Errorf("another principal has lost %d of 32 messages", 32-n)
		}
		go func() { _ = a.loop.Run(t.Context()) }()
		synctest.Wait()
		if !a.quota.Claim("shop", limit) || !a.quota.Claim("mallory", 8<<20) {
			t.Error("the messages still count")
		}
	})
}
