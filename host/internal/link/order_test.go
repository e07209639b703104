package link

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func partial(m proto.Message) []byte {
	b, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	return b
}

// kill returns a KILL. If grace is negative, it has no policy.
func kill(framework, task, by string, grace int64) *linkv1.ToAgent {
	k := &linkv1.KillTask{FrameworkId: framework, TaskId: task, KilledBy: by}
	if grace >= 0 {
		k.KillPolicy = partial(&mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: &grace}})
	}
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: k}}
}

func shutdown(executor string) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f", ExecutorId: executor}}}
}

func launch(task, executor string) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: &linkv1.RunTask{
		FrameworkInfo: partial(&mesos.FrameworkInfo{Id: &mesos.FrameworkID{Value: proto.String("f")}}),
		TaskInfo: partial(&mesos.TaskInfo{
			TaskId: &mesos.TaskID{Value: &task}, Executor: &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: &executor}},
		}),
	}}}
}

// runStalled runs a subtest with the connection of an agent that doesn't read.
func runStalled(t *testing.T, name string, test func(*testing.T, *Server, *conn)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			s, m := newSink(t)
			sendFrom(s, 1, nil)
			_, c := s.find(<-m.conns)
			test(t, s, c)
		})
	})
}

func TestRepeatedCallsCannotDisconnectAgent(t *testing.T) {
	t.Parallel()
	for name, message := range map[string]func(n int64) *linkv1.ToAgent{
		"KILL":               func(int64) *linkv1.ToAgent { return kill("f", "t", "", -1) },
		"KILL with a policy": func(n int64) *linkv1.ToAgent { return kill("f", "t", "", maxQueued-n) },
		"mezzo kill":         func(n int64) *linkv1.ToAgent { return kill("f", "t", "principal 'web'", n) },
		"SHUTDOWN":           func(int64) *linkv1.ToAgent { return shutdown("e") },
		"tunnel": func(int64) *linkv1.ToAgent {
			return &linkv1.ToAgent{Body: &linkv1.ToAgent_OpenTunnel{OpenTunnel: &linkv1.OpenTunnel{}}}
		},
	} {
		runStalled(t, name, func(t *testing.T, s *Server, c *conn) {
			for n := range int64(maxQueued + 1) {
				s.Send(c.id, message(n))
			}
			s.Send(c.id, &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}})
			if c.ctx.Err() != nil {
				t.Error("the connection was closed")
			}
		})
	}
}

// The master limits the tasks on an agent. What is left must not close the connection, whatever frameworks add to the launches.
func TestLaunchesCannotDisconnectAgent(t *testing.T) {
	t.Parallel()
	const ofOneTenant = 10_000
	runStalled(t, "with acknowledgements and orders", func(t *testing.T, s *Server, c *conn) {
		for range maxQueued {
			s.Send(c.id, &linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{}}})
		}
		for n := range linkv1.MaxTasks {
			s.Send(c.id, &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: &linkv1.RunTask{}}})
			s.Send(c.id, &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkId: fmt.Sprint(n)}}})
		}
		for n := range ofOneTenant {
			id := fmt.Sprintf("%0255d", n)
			for _, order := range []*linkv1.ToAgent{kill("f", id, "", -1), kill("f", id, "", 1), kill("f", id, "web", -1), kill("f", id, "web", 1), shutdown(id)} {
				s.Send(c.id, order)
			}
		}
		if c.ctx.Err() != nil {
			t.Error("the connection was closed")
		}
	})
}

func TestOnlyRepeatsAreMerged(t *testing.T) {
	t.Parallel()
	type list = []*linkv1.ToAgent
	plain := func() *linkv1.ToAgent { return kill("f", "t", "", -1) }
	within := func(grace int64) *linkv1.ToAgent { return kill("f", "t", "", grace) }
	registered := &linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{}}}
	for name, tc := range map[string]struct {
		sent, want list // without want, all must arrive
	}{
		"repeats":               {list{plain(), shutdown("t"), plain(), shutdown("t")}, list{plain(), shutdown("t")}},
		"grace periods":         {list{within(9), plain(), within(0), within(5), plain()}, list{within(0), plain()}},
		"launch of another one": {list{plain(), launch("u", "e"), plain()}, list{plain(), launch("u", "e")}},
		"different orders":      {sent: list{plain(), kill("g", "t", "", -1), kill("f", "u", "", -1), kill("f", "t", "ops", -1), shutdown("t")}},
		"IDs used again":        {sent: list{plain(), shutdown("t"), shutdown("e"), launch("t", "e"), plain(), shutdown("t"), shutdown("e")}},
		"registered again":      {sent: list{plain(), registered, plain()}},
	} {
		if tc.want == nil {
			tc.want = tc.sent
		}
		runStalled(t, name, func(t *testing.T, s *Server, c *conn) {
			for round := range 2 { // what has left the queue can't stand in for anything
				for n := range crowded {
					s.Send(c.id, kill("other", fmt.Sprint(n), "", -1))
				}
				for _, msg := range tc.sent {
					s.Send(c.id, proto.CloneOf(msg))
				}
				var got list
				for msg, err := c.next(); err == nil; msg, err = c.next() {
					got = append(got, &linkv1.ToAgent{Body: msg.(*linkv1.ToAgent).Body})
				}
				if got = got[crowded:]; !slices.EqualFunc(got, tc.want, func(a, b *linkv1.ToAgent) bool { return proto.Equal(a, b) }) {
					t.Errorf("round %d: got %v, want %v", round, got, tc.want)
				}
			}
			if len(c.orders) > 0 {
				t.Errorf("the connection still has %v", c.orders)
			}
		})
	}
}

// Nobody is charged for a removed framework, so a tenant could leave any number of descriptions in the queue of a slow agent.
func TestDescriptionOfRemovedFrameworkIsDropped(t *testing.T) {
	t.Parallel()
	update := func(id string) *linkv1.ToAgent {
		return &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkId: id, FrameworkInfo: []byte(id)}}}
	}
	runStalled(t, "stalled", func(t *testing.T, s *Server, c *conn) {
		stale, other := update("f"), update("g")
		removal := &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f"}}}
		for _, msg := range []*linkv1.ToAgent{stale, other, removal} {
			s.Send(c.id, msg)
		}
		if stale.GetUpdateFramework().GetFrameworkInfo() != nil {
			t.Error("the queue keeps the description")
		}
		for _, want := range []*linkv1.ToAgent{other, removal, nil} {
			if got, _ := c.next(); got != want {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
	})
}
