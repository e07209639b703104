package daemon

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/clock"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// recorder is a state machine that only notes the master's messages. The end of the connection is nil.
type recorder struct{ heard []*linkv1.ToAgent }

func (l *recorder) Step(_ clock.Time, e agent.Event) []agent.Effect {
	m, _ := e.(agent.MasterMessage)
	l.heard = append(l.heard, m.Msg)
	return nil
}

func (*recorder) State() *agent.State { return knownFrameworks() }

// knownFrameworks returns the state of an agent that has the frameworks m0 to m9 of mallory, and s of shop.
var knownFrameworks = sync.OnceValue(func() *agent.State {
	a := agent.New(agent.Config{Info: &mesos.AgentInfo{Hostname: new("h")}, Random: rand.New(rand.NewPCG(1, 2))}, agent.Recovered{AgentID: "a"}, now())
	a.Step(now(), agent.MasterConnected{Conn: "c"})
	messages := []*linkv1.ToAgent{{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: "a"}}}, launchBy("shop", "s")}
	for n := range 10 {
		messages = append(messages, launchBy("mallory", fmt.Sprint("m", n)))
	}
	for _, msg := range messages {
		if run := msg.GetRunTask(); run != nil {
			run.TaskInfo, _ = proto.Marshal(&mesos.TaskInfo{Name: new(""), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("a")}})
		}
		a.Step(now(), agent.MasterMessage{Conn: "c", Msg: msg})
	}
	return a.State()
})

// orderOf returns the order in which a busy agent handles messages that arrive at once. nil ends the connection.
func orderOf(t *testing.T, sent []*linkv1.ToAgent) []*linkv1.ToAgent {
	t.Helper()
	l := &recorder{}
	synctest.Test(t, func(t *testing.T) {
		a := &agentDaemon{loop: effect.NewLoop(l, now, func(context.Context, []agent.Effect) error { return nil }, agent.EventName)}
		for _, msg := range sent {
			if msg == nil {
				agentLink{a}.Gone("c")
			} else {
				agentLink{a}.Received("c", msg)
			}
		}
		go func() { _ = a.loop.Run(t.Context()) }()
		synctest.Wait()
	})
	return l.heard
}

func launchBy(principal, framework string) *linkv1.ToAgent {
	info, _ := proto.Marshal(&mesos.FrameworkInfo{User: new(""), Name: new(""), Id: &mesos.FrameworkID{Value: &framework}, Principal: &principal})
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: &linkv1.RunTask{FrameworkInfo: info}}}
}

// A principal with thousands of launches doesn't keep another one waiting, however many frameworks it has.
func TestLaunchesTakeTurns(t *testing.T) {
	t.Parallel()
	var flood []*linkv1.ToAgent
	for n := range 2000 {
		flood = append(flood, launchBy("mallory", fmt.Sprint(n%50)))
	}
	flood = append(flood, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "7"}}})
	ping, own := &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}}, launchBy("shop", "shop")
	heard := orderOf(t, append(slices.Clone(flood), ping, own))
	if at := slices.Index(heard, own); at < 0 || at > 2*messagesPerTurn+1 {
		t.Errorf("the other principal's launch comes after %d messages", at)
	}
	if !slices.Equal(slices.DeleteFunc(heard, func(m *linkv1.ToAgent) bool { return m == own || m == ping }), flood) {
		t.Error("the first principal's messages are lost or out of order")
	}
	operation, next := &linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{}}}, launchBy("mallory", "0")
	heard = orderOf(t, append(slices.Clone(flood), operation, next, own))
	if op, at := slices.Index(heard, operation), slices.Index(heard, own); op < 0 || at < op || at > 2*messagesPerTurn+1 {
		t.Errorf("an operation comes after %d messages, and the other principal's launch after %d", op, at)
	}
	if !slices.Equal(slices.DeleteFunc(heard, func(m *linkv1.ToAgent) bool { return m == own || m == operation }), append(slices.Clone(flood), next)) {
		t.Error("with an operation, the first principal's messages are lost or out of order")
	}
}

// A drain doesn't wait for a principal's backlog, and neither do the messages after it.
func TestDrainKeepsTheTurns(t *testing.T) {
	t.Parallel()
	flood, drain, own := mallorysLaunches(10), &linkv1.ToAgent{Body: &linkv1.ToAgent_Drain{Drain: &linkv1.Drain{}}}, killIn("s", "t")
	heard := orderOf(t, append(slices.Clone(flood), drain, own))
	if want := slices.Insert(flood, 2*messagesPerTurn, drain, own); !slices.Equal(heard, want) {
		t.Errorf("of %d messages, the drain comes after %d, and the KILL after %d", len(heard), slices.Index(heard, drain), slices.Index(heard, own))
	}
}

// When the connection ends, waiting launches are dropped together with their KILLs. Other messages still arrive: a new master wouldn't repeat them.
func TestDisconnectDropsWaitingLaunches(t *testing.T) {
	t.Parallel()
	flood, before, other, own := mallorysLaunches(10), killIn("m0", "t"), killIn("m1", "t"), launchBy("shop", "s")
	sent := append(slices.Clone(flood), before, launchOf("mallory", "m0", "t"), killIn("m0", "t"), other, shutdownOf("m0"))
	want := append(flood[:2*messagesPerTurn], before, other, sent[len(sent)-1], nil, own)
	if heard := orderOf(t, append(sent, nil, own)); !slices.Equal(heard, want) {
		t.Errorf("the agent got %d messages, want %d in their order", len(heard), len(want))
	}
}

func launchOf(principal, framework, task string) *linkv1.ToAgent {
	msg := launchBy(principal, framework)
	msg.GetRunTask().TaskInfo, _ = proto.Marshal(&mesos.TaskInfo{Name: new(""), TaskId: &mesos.TaskID{Value: &task}, AgentId: &mesos.AgentID{Value: new("a")}})
	return msg
}

func shutdownOf(framework string) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: framework}}}
}

func killIn(framework, task string) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: framework, TaskId: task}}}
}

// Principals also take turns if nobody launches anything.
func TestOtherMessagesTakeTurns(t *testing.T) {
	t.Parallel()
	var kills, shutdowns []*linkv1.ToAgent
	for n := range 10 * turnWeight {
		kills = append(kills, killIn(fmt.Sprint("m", n%10), fmt.Sprint(n)))
	}
	for n := range 10 {
		shutdowns = append(shutdowns, &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{
			ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: fmt.Sprint("m", n)},
		}})
	}
	for _, flood := range [][]*linkv1.ToAgent{kills, shutdowns} {
		own := killIn("s", "t")
		heard := orderOf(t, append(slices.Clone(flood), own))
		if at := slices.Index(heard, own); at < 0 || at > len(flood)/5 {
			t.Errorf("the other principal's KILL comes after %d of %d messages", at, len(flood))
		}
		if !slices.Equal(slices.DeleteFunc(heard, func(m *linkv1.ToAgent) bool { return m == own }), flood) {
			t.Error("the first principal's messages are lost or out of order")
		}
	}
}

// mallorysLaunches returns enough launches to fill the given number of turns.
func mallorysLaunches(turns int) (launches []*linkv1.ToAgent) {
	for range turns * messagesPerTurn {
		launches = append(launches, launchBy("mallory", "m0"))
	}
	return launches
}

// Only a framework's latest description stays queued. It still tells the agent that the framework has subscribed.
func TestDescriptionsDoNotPileUp(t *testing.T) {
	t.Parallel()
	sent := mallorysLaunches(3)
	want := slices.Clone(sent)
	for n := range 100 {
		sent = append(sent, &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{
			UpdateFramework: &linkv1.UpdateFramework{FrameworkId: "m0", Subscribed: n == 0},
		}})
	}
	last := sent[len(sent)-1]
	if heard := orderOf(t, sent); !slices.Equal(heard, append(want, last)) || !last.GetUpdateFramework().GetSubscribed() {
		t.Errorf("the agent got %d framework updates, want only the latest, with Subscribed set: %v", len(heard)-len(want), last)
	}
}

// Repeats don't pile up behind a principal's launches. But a KILL doesn't move ahead of its task's launch.
func TestRepeatsDoNotPileUp(t *testing.T) {
	t.Parallel()
	sent := mallorysLaunches(5)
	want := slices.Clone(sent)
	ack := func(uuid string) *linkv1.ToAgent {
		return &linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{FrameworkId: "m0", TaskId: "t", Uuid: []byte(uuid)}}}
	}
	for n := range 100 {
		shutdown := &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "m0", ExecutorId: "e"}}}
		round := []*linkv1.ToAgent{killIn("m0", "t"), killIn("m1", "t"), shutdown, ack("1"), ack("2")}
		if sent = append(sent, round...); n == 0 {
			want = append(want, round...)
		}
	}
	again, kill := launchBy("mallory", "m0"), killIn("m0", "t")
	again.GetRunTask().TaskInfo, _ = proto.Marshal(&mesos.TaskInfo{Name: new(""), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("a")}})
	if heard := orderOf(t, append(sent, again, kill)); !slices.Equal(heard, append(want, again, kill)) {
		t.Errorf("the agent got %d messages, want %d in their order", len(heard), len(want)+2)
	}
}

// A principal that reuses another's framework ID doesn't share the old owner's queue, however long the turns go on.
func TestNewOwnerHasItsOwnQueue(t *testing.T) {
	t.Parallel()
	in := &inbox{straight: turnWeight, queues: map[string]*queue{}, frameworks: map[string]*queue{}, described: map[string]owner{}}
	in.add(nil, launchBy("shop", "reused"), func() {})
	in.turn()
	for range 3 * messagesPerTurn {
		in.add(nil, launchBy("mallory", "reused"), func() {})
	}
	posted := false
	if in.add(nil, launchBy("shop", "s"), func() { posted = true }); !posted {
		t.Error("the old owner's launch waits behind those of the new one")
	}
}

// Groups and large tasks take the agent much longer than small ones, so fewer fit into a turn.
func TestLargeLaunchesWeighMore(t *testing.T) {
	t.Parallel()
	large, own := launchBy("mallory", "m0"), launchBy("shop", "s")
	large.GetRunTask().TaskInfo = make([]byte, 50<<10) // enough for 10,000 labels
	group := &linkv1.RunGroup{Tasks: append([]*linkv1.RunTask{launchBy("mallory", "m0").GetRunTask()}, slices.Repeat([]*linkv1.RunTask{{}}, 39)...)}
	for _, msg := range []*linkv1.ToAgent{large, {Body: &linkv1.ToAgent_RunGroup{RunGroup: group}}} {
		if at := slices.Index(orderOf(t, append(slices.Repeat([]*linkv1.ToAgent{msg}, 200), own)), own); at < 0 || at > 10 {
			t.Errorf("the other principal's launch comes after %d of type %T", at, msg.Body)
		}
	}
}

// The new owner can't stay in the old owner's queue by keeping it full.
func TestNewOwnerLeavesABusyQueue(t *testing.T) {
	t.Parallel()
	sent := []*linkv1.ToAgent{shutdownOf("m0"), shutdownOf("s"), launchBy("shop", "reused"), shutdownOf("reused")}
	for range 10 * messagesPerTurn {
		sent = append(sent, launchBy("mallory", "reused"))
	}
	own := launchBy("shop", "new")
	heard := orderOf(t, append(slices.Clone(sent), own))
	if at := slices.Index(heard, own); at < 0 || at > 2*messagesPerTurn {
		t.Errorf("the old owner's launch comes after %d messages", at)
	}
	if !slices.Equal(slices.DeleteFunc(heard, func(m *linkv1.ToAgent) bool { return m == own }), sent) {
		t.Error("the other messages are lost or out of order")
	}
}
