package master

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

const noticePeriod = 10 * time.Second

// ask sends an allocator's notice that asks the framework to give back one CPU.
func (b *borrower) ask(generation uint64, names ...string) {
	b.t.Helper()
	b.step(Notices{Generation: generation, Batch: []allocator.Notice{{
		Framework: b.id, Agent: b.agent, Resources: parsed("cpus:1").Allocate("*"), Deadline: b.now.Wall.Add(noticePeriod), Tasks: names, Owner: "owner",
	}}})
}

// wantOrders checks which borrowing tasks the master has told the agent to kill, and which executors to shut down.
func (b *borrower) wantOrders(want ...string) {
	b.t.Helper()
	var got []string
	for _, msg := range b.links[b.conn] {
		if k := msg.GetKillTask(); k.GetKilledBy() == lender {
			got = append(got, k.GetTaskId())
		} else if s := msg.GetShutdownExecutor(); s != nil {
			got = append(got, executorPrefix+s.GetExecutorId())
		}
	}
	if got = slices.Compact(got); !slices.Equal(got, want) {
		b.t.Fatalf("the master has ended %v, want %v", got, want)
	}
}

// end reports a task's last status, and acknowledges it.
func (b *borrower) end(task string, state mesos.TaskState, message string) {
	b.t.Helper()
	b.updates++
	u := update(b.id, b.agent, task, b.updates, state, state)
	u.Status = append(u.Status, encode(&mesos.TaskStatus{Message: &message})...)
	b.say(b.conn, u)
	b.call(b.id, b.stream, acking(b.agent, task, b.updates))
}

// held returns the inverse offers on the framework's stream that haven't been rescinded.
func (b *borrower) held() (all []*mesos.InverseOffer) {
	for _, e := range b.streams[b.stream] {
		all = slices.DeleteFunc(append(all, e.GetInverseOffers().GetInverseOffers()...), func(o *mesos.InverseOffer) bool {
			return o.GetId().GetValue() == e.GetRescindInverseOffer().GetInverseOfferId().GetValue()
		})
	}
	return all
}

// report returns the agent's registration, with the tasks and executors that the master knows.
func (b *borrower) report() *linkv1.Register {
	reg := registering(agentInfo(b.agent, "h1"), nil, b.info)
	for t := range b.m.State().Tasks(b.id) {
		reg.Tasks = append(reg.Tasks, &linkv1.Task{
			FrameworkId: b.id, TaskInfo: t.Encoded, Proof: b.m.proofOf("", b.id, t.Encoded), LatestState: int32(mesos.TaskState_TASK_RUNNING),
		})
	}
	for e := range b.m.State().Executors(b.id) {
		reg.Executors = append(reg.Executors, &linkv1.Executor{FrameworkId: b.id, ExecutorInfo: e.Encoded})
	}
	return reg
}

func (b *borrower) register(reg *linkv1.Register) {
	b.conn = b.connect("instance-h1")
	b.say(b.conn, reg)
}

func (b *borrower) changeLeader() {
	reg := b.report()
	b.failOver()
	b.register(reg)
	b.stream, _ = b.subscribe(b.info)
}

func TestTakeBack(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	b.launch(b.ordinary("cpus:1"), b.task("service"))
	b.launch(b.borrowed("cpus:2"), b.task("named"), b.task("other"))
	deadline := b.now.Wall.Add(noticePeriod)
	b.ask(1, "named", "service", "unknown")
	held := b.held()
	if len(held) != 1 || lending.CauseOf(held[0]) != lending.TakeBack || !lending.Deadline(held[0]).Equal(deadline) || len(held[0].GetResources()) != 1 {
		t.Fatalf("got the inverse offers %v", held)
	}
	updates := b.m.State().AllocatorSnapshot().Updates
	if n, _ := updates[len(updates)-1].(allocator.Noticed); !slices.Equal(n.Notice.Tasks, []string{"named"}) {
		t.Fatalf("a snapshot has the notice %+v", n)
	}

	b.step(StreamClosed{Framework: b.id, Stream: b.stream})
	b.advance(3 * time.Second)
	b.stream, _ = b.subscribe(b.info)
	b.advance(2 * time.Second)
	if held = b.held(); len(held) != 1 || time.Duration(held[0].GetUnavailability().GetDuration().GetNanoseconds()) > 7*time.Second {
		t.Fatalf("after a reconnect, got the inverse offers %v", held)
	}
	b.advance(5*time.Second - 1)
	b.wantOrders()
	b.advance(1)
	b.wantOrders("named")

	b.end("named", mesos.TaskState_TASK_KILLED, "Terminated")
	if s := b.lastStatus(b.stream); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_PREEMPTED || !strings.Contains(s.GetMessage(), "take back") {
		t.Errorf("the last status is %v", s)
	}
	b.advance(2 * time.Second)
	metrics := b.m.State().Metrics(b.now.Wall)
	if len(b.held())+b.m.notices.len() > 0 || metrics["master/tasks_taken_back"] != 1 || metrics["master/tasks_borrowing"] != 1 {
		t.Errorf("inverse offers: %v, notices: %d, metrics: %v", b.held(), b.m.notices.len(), metrics)
	}
}

func TestNoticesThatEndNothing(t *testing.T) {
	t.Parallel()
	for name, happen := range map[string]func(*borrower){
		"withdrawn":        func(b *borrower) { b.ask(1, "t"); b.ask(1) },
		"stale generation": func(b *borrower) { b.ask(0, "t") },
		"new leader":       func(b *borrower) { b.ask(1, "t"); b.changeLeader() },
		"ID reused by an ordinary task": func(b *borrower) {
			b.ask(1, "t")
			b.advance(noticePeriod - 1)
			b.end("t", mesos.TaskState_TASK_FINISHED, "")
			b.launch(b.ordinary("cpus:1"), b.task("t"))
		},
		"ID reused by another borrower": func(b *borrower) {
			b.ask(1, "t")
			b.advance(noticePeriod - 1)
			b.end("t", mesos.TaskState_TASK_FINISHED, "")
			b.launch(b.borrowed("cpus:1"), b.task("t"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBorrower(t)
			b.launch(b.borrowed("cpus:1"), b.task("t"))
			happen(b)
			b.advance(2 * noticePeriod)
			if b.wantOrders(); len(b.held()) > 0 {
				t.Errorf("the framework still holds %v", b.held())
			}
		})
	}
}

func TestTakeBackGroupAfterFailover(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	b.launchGroup(b.ordinary(groupRoom), "ordinary", b.task("service"))
	b.launchGroup(b.borrowed(groupRoom), "e", b.task("a"), b.task("b"))
	b.changeLeader()
	if got := b.mirror.lending.known; len(got) != 1 || !got[[3]string{b.agent, b.id, "executor/e"}].Equal(parsed(groupRoom).Allocate("*")) {
		t.Fatalf("the allocator knows of %v", got)
	}
	b.ask(1, "executor/e", "executor/ordinary")
	b.advance(noticePeriod)
	b.launchGroup(b.ordinary(groupRoom), "e", b.task("late"))
	b.wantRefused("late", "being taken back")
	b.end("a", mesos.TaskState_TASK_KILLED, "")
	b.advance(time.Second)
	b.wantOrders("a", "b")

	b.changeLeader()
	b.end("b", mesos.TaskState_TASK_KILLED, "Killed by "+lender+": Terminated")
	if s := b.lastStatus(b.stream); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_PREEMPTED {
		t.Errorf("the last status is %v", s)
	}
	b.ask(1, "executor/e")
	b.advance(noticePeriod)
	b.wantOrders("executor/e")
	b.say(b.conn, &linkv1.ExecutorExited{FrameworkId: b.id, ExecutorId: "e"})
	if got := b.mirror.lending.known; len(got) > 0 {
		t.Fatalf("the allocator still knows of %v", got)
	}
}

func TestTakeBackFromDisconnectedAgent(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	slow := b.task("t")
	slow.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: new(int64(1000 * time.Hour))}}
	b.launch(b.borrowed("cpus:1"), slow)
	b.ask(1, "t")
	b.step(AgentGone{Conn: b.conn})
	b.step(StreamClosed{Framework: b.id, Stream: b.stream})
	b.advance(noticePeriod)
	b.register(b.report())
	b.wantOrders("t")
	var policy mesos.KillPolicy
	if mustDecode(b.m.State().Task(b.id, "t").kill.GetKillPolicy(), &policy); policy.GetGracePeriod().GetNanoseconds() != int64(b.m.cfg.DrainGrace) {
		t.Errorf("the grace period isn't limited: %v", &policy)
	}
}

func TestBorrowerChoosesAnotherTask(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	b.m.cfg.DrainGrace = time.Minute
	b.launch(b.borrowed("cpus:2"), b.task("named"), b.task("chosen"))
	b.ask(1, "named")
	b.call(b.id, b.stream, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: &mesos.TaskID{Value: new("chosen")}}})
	b.advance(noticePeriod + time.Minute - 1)
	b.wantOrders()
	b.advance(1) // the task that the framework chose to kill never ends
	b.wantOrders("named")
}

func TestDrainAndTakeBackTogether(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	b.launch(b.ordinary("cpus:1"), b.task("service"))
	b.launch(b.borrowed("cpus:1"), b.task("t"))
	b.ask(1, "t")
	b.step(AnnounceDrain{Agent: b.agent, Timeout: time.Second})
	b.advance(2 * time.Second)
	if held := b.held(); len(held) != 2 || lending.CauseOf(held[1]) != lending.Drain {
		t.Fatalf("got the inverse offers %v", held)
	}
	b.step(WithdrawDrainNotice{Agent: b.agent})
	if held := b.held(); len(held) != 1 || lending.CauseOf(held[0]) != lending.TakeBack {
		t.Fatalf("got the inverse offers %v", held)
	}
	b.advance(noticePeriod)
	b.wantOrders("t")
}

func TestTakeBackManyTasks(t *testing.T) {
	t.Parallel()
	b := newBorrower(t)
	tasks := manyTasks(b.agent)[:300]
	b.launch(b.borrowed("cpus:8;mem:8192"), tasks...)
	b.changeLeader()
	var names []string
	for _, info := range tasks {
		names = append(names, info.GetTaskId().GetValue())
	}
	b.ask(1, names...)
	b.advance(noticePeriod)
	b.wantOrders(slices.Sorted(slices.Values(names))...)
	b.step(Teardown{Framework: b.id})
	if b.advance(2 * time.Second); b.m.loans.len()+b.m.notices.len() > 0 {
		t.Errorf("%d loans and %d notices are left", b.m.loans.len(), b.m.notices.len())
	}
}

// Tasks and executors draw their IDs from a small shared pool, and the allocator's notices list all of those IDs. The test
// keeps its own record of which tasks the master must not kill.
func TestOrdinaryTasksAreNeverEnded(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		b := newBorrower(t)
		ids := rapid.SampledFrom([]string{"a", "b", "c"})
		safe, executorOf := map[string]bool{}, map[string]string{}
		launch := func(t *rapid.T) {
			id, executor, borrow := ids.Draw(t, "task"), rapid.SampledFrom([]string{"", "a", "e"}).Draw(t, "executor"), rapid.Bool().Draw(t, "borrow")
			if b.m.State().Task(b.id, id) != nil {
				return
			}
			running := b.m.executors.get(executorKey(b.id, b.agent, executor))
			offer := map[bool]func(string) string{false: b.ordinary, true: b.borrowed}[borrow](groupRoom)
			if executor == "" {
				b.launch(offer, b.task(id))
			} else {
				b.launchGroup(offer, executor, b.task(id))
			}
			safe[id] = b.m.State().Task(b.id, id) != nil && !borrow && (running == nil || !running.borrows)
			executorOf[id] = cmp.Or(executor, id)
		}
		t.Repeat(map[string]func(*rapid.T){
			"launch": launch, "launch more": launch,
			"end": func(t *rapid.T) {
				id := ids.Draw(t, "task")
				b.end(id, mesos.TaskState_TASK_KILLED, "")
				delete(safe, id)
			},
			"ask":       func(*rapid.T) { b.ask(1, "a", "b", "c", "executor/a", "executor/e") },
			"wait":      func(*rapid.T) { b.advance(noticePeriod) },
			"failover":  func(*rapid.T) { b.changeLeader() },
			"reconnect": func(*rapid.T) { b.step(AgentGone{Conn: b.conn}); b.register(b.report()) },
			"": func(t *rapid.T) {
				for _, msg := range b.links[b.conn] {
					for id, isSafe := range safe {
						if isSafe && (msg.GetKillTask().GetTaskId() == id || msg.GetShutdownExecutor().GetExecutorId() == executorOf[id]) {
							t.Fatalf("%v ends the ordinary task %s", msg, id)
						}
					}
				}
				b.links[b.conn] = nil
			},
		})
	})
}
