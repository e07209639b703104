package agent

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// inExecutor returns the launch of a task in the custom executor e.
func inExecutor(id string, first bool, options ...taskOption) *linkv1.ToAgent {
	m := runMessage("f1", id, append([]taskOption{with(func(ti *mesos.TaskInfo) {
		ti.Executor, ti.Command = &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: proto.String("e")}, Command: ti.Command}, nil
	})}, options...)...)
	m.GetRunTask().LaunchExecutor = first
	return m
}

// runExecutor launches the executor e with the task t1, subscribes it, and returns its container.
func (r *rig) runExecutor(options ...taskOption) string {
	r.register()
	r.say(inExecutor("t1", true, options...))
	return r.subscribeExecutor("e")
}

func (r *rig) subscribeExecutor(id string) (container string) {
	c := r.a.State().Framework("f1").Executor(id).Container
	r.container(containerizer.Started{ID: c, Pid: 42})
	r.step(ExecutorCall{ID: 1, Container: c, Call: &executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum()}})
	return c
}

// report sends the n-th update of the task t1.
func (r *rig) report(container string, n int, state mesos.TaskState, data []byte) Answer {
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: proto.String("t1")}, State: &state, Uuid: fmt.Appendf(nil, "%016d", n), Data: data}
	call := &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: status}}
	for _, e := range r.step(ExecutorCall{ID: 2, Container: container, Call: call}) {
		if a, ok := e.(AnswerExecutor); ok {
			return a.Answer
		}
	}
	r.t.Fatalf("no answer")
	return 0
}

// However many updates an executor sends, they take little room, arrive in order, and leave nothing behind.
func TestManyUpdates(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c, n := r.runExecutor(), 0
	for ; n < 100; n++ {
		r.report(c, n, mesos.TaskState_TASK_RUNNING, make([]byte, 1<<20))
		r.ack("t1")
	}
	if size := len(slices.Concat(slices.Collect(maps.Values(r.values))...)); size > 10_000 {
		t.Errorf("the records have %d bytes", size)
	}
	for ; n < 1000 && r.report(c, n, mesos.TaskState_TASK_RUNNING, []byte("data")) == AnswerAccepted; n++ {
	}
	if n != 100+maxWaitingUpdates || r.report(c, n, mesos.TaskState_TASK_FINISHED, []byte("data")) != AnswerAccepted {
		t.Fatalf("%d updates were accepted, or the last one wasn't", n)
	}
	r.exited(c, 0)
	r.start()
	r.register()
	for i := 100; i <= n; i++ {
		if s := r.lastUpdate("t1"); string(s.GetUuid()) != fmt.Sprintf("%016d", i) || string(s.GetData()) != "data" {
			t.Fatalf("update %d is %v", i, s)
		}
		r.ack("t1")
	}
	if len(r.a.quota.used) != 0 || len(r.values) != 3 { // the boot, the epoch and the sandbox
		t.Errorf("left: the memory %v and the records %v", r.a.quota.used, sortedKeys(r.values))
	}
}

// An executor can ignore its framework's KILL, but not an operator's.
func TestOperatorKillsTaskOfExecutor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(with(slowToEnd))
	for _, by := range []string{"", "operator"} {
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: "t1", KilledBy: by}}})
		r.pass(20 * time.Second)
		if got := describeAll(r.log); slices.Contains(got, "destroy") != (by != "") {
			t.Fatalf("killed by %q: %v", by, got)
		}
	}
	r.exited(c, 9)
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_KILLED || !strings.Contains(s.GetMessage(), "operator") {
		t.Errorf("%v", s)
	}
}

// An executor doesn't keep the mapping of a port that others can get. So the master hears of the task's end only after the executor's.
func TestMappedPortEndsWithItsTask(t *testing.T) {
	t.Parallel()
	remove := func(r *rig) {
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	}
	for name, c := range map[string]struct {
		before, after func(*rig)
		removed       bool
	}{
		"ended":              {},
		"removed, then ends": {before: remove, removed: true},
		"ends, then removed": {after: remove, removed: true},
	} {
		r := newRig(t)
		id := r.runExecutor(uses(t, "ports:[31000-31000]"), with(mappingPort))
		if c.before != nil {
			c.before(r)
		}
		r.report(id, 0, mesos.TaskState_TASK_FINISHED, nil)
		if c.after != nil {
			c.after(r)
		}
		if got := r.a.State().Framework("f1").Executor("e").State; got != ExecutorTerminating || len(updates(r.log, "t1")) > 0 {
			t.Errorf("%s: want a terminating executor and no updates, but got state %d and the effects %v", name, got, describeAll(r.log))
		}
		r.exited(id, 0)
		if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_FINISHED {
			t.Errorf("%s: %v", name, s)
		}
		if !c.removed {
			r.ack("t1")
		}
		if len(r.a.frameworks) > 0 {
			t.Errorf("%s: the task isn't forgotten: %v", name, describeAll(r.log))
		}
	}
}

// An executor with the most tasks is recovered and ends in steps that keep the budget, which the rig checks.
func TestFullExecutor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor()
	small := with(func(ti *mesos.TaskInfo) {
		ti.Resources, ti.Resources[0].Scalar.Value = ti.Resources[:1], proto.Float64(0.001)
	})
	for i := 1; i <= maxExecutorTasks; i++ {
		r.say(inExecutor(fmt.Sprint(i), false, small))
	}
	if s := r.lastUpdate(fmt.Sprint(maxExecutorTasks)); s.GetState() != mesos.TaskState_TASK_ERROR {
		t.Errorf("one task too many: %v", s)
	}
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.register()
	r.exited(c, 9)
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	r.pass(5 * time.Second) // a timer continues after forgetAtOnce tasks
	if n := len(r.a.State().CompletedFrameworks()[0].Completed[0].Completed); n != maxCompletedTasks || len(r.a.quota.used) != 0 || !r.a.used.IsEmpty() {
		t.Errorf("left: %d completed tasks, the memory %v, and %s", n, r.a.quota.used, r.a.used)
	}
}

// Only a few executors without resources may stay after their tasks.
func TestUnpaidExecutors(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	for i := range maxUnpaid + 2 {
		id := fmt.Sprint("e", i)
		r.say(inExecutor("t1", true, with(func(ti *mesos.TaskInfo) { ti.Executor.ExecutorId.Value = &id })))
		r.report(r.subscribeExecutor(id), 0, mesos.TaskState_TASK_FINISHED, nil)
		r.ack("t1")
	}
	if got := r.a.counts.executors; got[ExecutorRunning] != maxUnpaid || got[ExecutorTerminating] != 2 {
		t.Errorf("executors by state: %v", got)
	}
}

// An executor that can't shrink is shut down if that's its fault, but not if an isolator is down.
func TestExecutorThatDoesNotShrink(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor()
	r.report(c, 0, mesos.TaskState_TASK_FINISHED, nil)
	for i, overdrawn := range []bool{false, false, true, true} {
		r.step(Resized{Container: c, Err: "no", Overdrawn: overdrawn})
		if ending := r.a.counts.executors[ExecutorTerminating] == 1; ending != (i == 3) {
			t.Fatalf("after attempt %d, ending = %t", i, ending)
		}
		r.pass(resizeRetry)
	}
}

// A framework can come back with another user after a failover. What it has launched keeps the user that was authorized.
func TestUserIsFixedAtArrival(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.AuthorizeTasks = true })
	r.register()
	r.say(runMessage("f1", "command"))
	r.say(inExecutor("custom", true))
	r.say(inExecutor("grouped", true, with(inPod)))
	root := runMessage("f1", "", func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.User = proto.String("") }).GetRunTask().GetFrameworkInfo()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: root}}})
	var users []string
	var found []containerizer.Recovered
	for i := 0; i < len(r.log); i++ { // it grows
		switch e := r.log[i].(type) {
		case Authorize:
			r.step(Authorized{Container: e.Container})
		case Launch:
			users, found = append(users, e.Spec.User), append(found, containerizer.Recovered{ID: e.Spec.ID, State: containerizer.Running})
			r.container(containerizer.Started{ID: e.Spec.ID})
		}
	}
	r.start(found...)
	for e := range r.a.State().Executors() {
		users = append(users, e.User, e.Tasks[0].User)
	}
	if !slices.Equal(users, slices.Repeat([]string{"nobody"}, 4+2*3)) {
		t.Errorf("the users of containers, executors and tasks are %q", users)
	}
}

// A principal without room can still send small updates, but they don't add up. Repeats are recognized without decoding anything.
func TestUpdatesWithoutRoom(t *testing.T) {
	r := newRig(t)
	r.runExecutor()
	task := r.a.task("f1", "t1")
	r.a.charge(task.framework(), defaultPrincipalBytes)
	before, bait := r.a.quota.used[""], []byte("sixteen bytes...")
	for n := range 2 * keptUpdates {
		r.step(ExecutorCall{ID: 2, Container: task.executor.container.id, Call: &executorv1.Call{
			Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: &mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: &task.id}, State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: fmt.Appendf(nil, "%016d", n),
				Message: proto.String(strings.Repeat(string(bait), 200)),
			}},
		}})
		if testing.AllocsPerRun(10, func() { task.stream.has(bait) }) > 0 || !task.stream.has(fmt.Appendf(nil, "%016d", max(n-10, 0))) {
			t.Fatalf("after update %d, looking for a UUID allocates memory or fails", n)
		}
		r.ack("t1")
	}
	if grown := r.a.quota.used[""] - before; grown > smallUpdate {
		t.Errorf("the updates take %d bytes", grown)
	}
}

// The history counts what an executor's labels take when they're decoded.
func TestHistoryOfExecutors(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.runExecutor(with(func(ti *mesos.TaskInfo) {
		ti.Executor.Labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: proto.String("")}}, 9000)}
	}))
	if size := r.a.State().Framework("f1").Executor("e").size(); size < 800_000 {
		t.Errorf("it counts as %d bytes", size)
	}
}

func slowToEnd(ti *mesos.TaskInfo) {
	ti.Executor.ShutdownGracePeriod = &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(time.Hour))}
}

func inPod(ti *mesos.TaskInfo) {
	ti.Command = ti.Executor.Command
	ti.Executor = &mesos.ExecutorInfo{Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: proto.String("pod")}}
}

// destroysSoon checks that a container is destroyed within the agent's grace period.
func (r *rig) destroysSoon() {
	r.t.Helper()
	if r.pass(defaultShutdownGrace); !slices.Contains(describeAll(r.log), "destroy") {
		r.t.Fatalf("nothing is destroyed: %v", describeAll(r.log))
	}
}

// The executor of a removed framework ends soon and leaves nothing behind. Launches in the meantime are dropped.
func TestExecutorOfRemovedFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(with(slowToEnd))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunGroup{RunGroup: &linkv1.RunGroup{
		Tasks: []*linkv1.RunTask{inExecutor("a", false).GetRunTask(), inExecutor("b", false).GetRunTask()},
	}}})
	r.container(containerizer.Exited{ID: c}) // so that the queued group ends with its first task
	remove := &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}}
	r.say(remove)
	r.say(inExecutor("late", true))
	r.expect("update late TASK_DROPPED REASON_EXECUTOR_TERMINATED", "*linkv1.ToMaster_ExecutorExited")
	if r.container(containerizer.Cleaned{ID: c}); len(r.a.quota.used) != 0 {
		t.Errorf("the memory is counted as %v", r.a.quota.used)
	}
	r = newRig(t)
	r.runExecutor(with(slowToEnd))
	r.say(remove)
	r.destroysSoon()
}

// A restart saves neither an executor that never got its only task, nor one that is being evicted.
func TestExecutorsEndAfterRestart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.start(containerizer.Recovered{ID: r.runExecutor(), State: containerizer.Running})
	r.subscribeExecutor("e")
	r.destroysSoon()

	r = newRig(t)
	c := r.runExecutor(with(slowToEnd))
	r.report(c, 0, mesos.TaskState_TASK_FINISHED, nil)
	r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	r.pass(resizeRetry)
	r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running})
	r.destroysSoon()
}

func TestExecutorLacksWhatTasksHaveAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(inExecutor("t1", true, with(inPod), with(func(ti *mesos.TaskInfo) {
		ti.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), LinuxInfo: &mesos.LinuxInfo{ShareCgroups: proto.Bool(false)}}
	})))
	if l, ok := r.did[len(r.did)-2].(Launch); !ok || !l.Spec.Idle || !l.Spec.Resources.IsEmpty() {
		t.Errorf("%v, with %s", describeAll(r.did), l.Spec.Resources)
	}
}

// A long grace period doesn't let an executor keep the resources of tasks that have ended.
func TestLingeringExecutorShrinks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(with(slowToEnd))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f1", ExecutorId: "e"}}})
	r.report(c, 0, mesos.TaskState_TASK_FINISHED, nil)
	r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	r.pass(resizeRetry)
	r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	r.destroysSoon()
}

// An executor also shrinks if it loses its only task by subscribing again, without ever reporting on it.
func TestUnusedExecutorShrinks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(with(slowToEnd))
	r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum()}})
	if !r.a.used.IsEmpty() || !slices.ContainsFunc(r.did, func(e Effect) bool { resize, ok := e.(Resize); return ok && resize.Resources.IsEmpty() }) {
		t.Fatalf("the agent counts %q, and the container keeps %q", r.a.used, r.a.containers[c].executor.sized.resources)
	}
	r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	r.pass(resizeRetry)
	r.step(Resized{Container: c, Err: "no", Overdrawn: true})
	r.destroysSoon()
}

// A client's JSON decoder refuses a whole response if one ID in it is nested too deeply.
func TestExecutorReportsNestedContainer(t *testing.T) {
	t.Parallel()
	for levels, kept := range map[int]bool{containerizer.MaxDepth: true, containerizer.MaxDepth + 1: false} {
		r := newRig(t)
		c := r.runExecutor()
		id := &mesos.ContainerID{Value: &c}
		for range levels - 1 {
			id = &mesos.ContainerID{Value: new("x"), Parent: id}
		}
		r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{
			Status: &mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: new("t1")}, State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: make([]byte, 16),
				ContainerStatus: &mesos.ContainerStatus{ContainerId: id},
			},
		}}})
		if got := r.lastUpdate("t1").GetContainerStatus().GetContainerId(); proto.Equal(got, id) != kept || !kept && got.GetValue() != c {
			t.Errorf("an ID with %d levels has become %.100v", levels, got)
		}
	}
}

// Another tenant can make an executor's first attempts to subscribe fail.
func TestExecutorHasTimeForManyAttemptsAfterRestart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor()
	r.report(c, 1, mesos.TaskState_TASK_RUNNING, nil)
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running, Pid: 42})
	for i, want := range []ExecutorState{ExecutorRegistering, ExecutorTerminating} {
		r.pass(defaultRegistration - time.Second)
		if got := r.a.State().Framework("f1").Executor("e").State; got != want {
			t.Fatalf("after about %d minutes, the executor is %v, want %v", i+1, got, want)
		}
	}
}

// The next master needs proofs for executors and for refused tasks, even if the agent has restarted.
func TestProofsAreReturned(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	first := inExecutor("t1", true)
	first.GetRunTask().ExecutorProof = []byte("executor")
	r.say(first)
	c := r.subscribeExecutor("e")
	r.step(RefusalChanged{Refusal{DiskFull, "no room"}})
	for _, m := range []*linkv1.ToAgent{inExecutor("t2", false), runMessage("f1", "t3")} {
		m.GetRunTask().Proof, m.GetRunTask().ShrunkProof = []byte("whole"), []byte("shrunk")
		r.say(m)
	}
	r.start(containerizer.Recovered{ID: c, State: containerizer.Running, Pid: 42})
	r.connect()
	var got []string
	for _, e := range r.log {
		if m, ok := e.(SendMaster); ok && m.Msg.GetRegister() != nil {
			got = nil
			for _, e := range m.Msg.GetRegister().GetExecutors() {
				got = append(got, string(e.GetProof()))
			}
			for _, task := range m.Msg.GetRegister().GetTasks() {
				got = append(got, string(task.GetProof()))
			}
		}
	}
	if want := []string{"executor", "", "shrunk", "shrunk"}; !slices.Equal(got, want) {
		t.Errorf("the proofs are %q, want %q", got, want)
	}
}

// An executor that ends before it's authorized has no container. The step's budget can run out at any point while it ends.
func TestExecutorsEndWhileAuthorizing(t *testing.T) {
	t.Parallel()
	for room := 1; room <= 20; room++ {
		r := newRig(t, func(c *Config) { c.AuthorizeTasks, c.StepBudget = true, loop.MaxPiece+room })
		r.register()
		for _, id := range []string{"a", "b", "c"} {
			r.say(inExecutor(id, true, with(func(ti *mesos.TaskInfo) { ti.Executor.ExecutorId.Value = &id })))
		}
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
		if len(r.a.frameworks) > 0 {
			t.Errorf("with room for %d objects, the framework wasn't removed", room)
		}
	}
}

// An executor's launch has the labels and secrets of its first task, and a slow download can outlast that task.
func TestFirstTaskCountsUntilExecutorStarts(t *testing.T) {
	t.Parallel()
	const large = 3 << 20
	for name, end := range map[string]func(id string) containerizer.Event{
		"started": func(id string) containerizer.Event { return containerizer.Started{ID: id, Pid: 42} },
		"failed":  func(id string) containerizer.Event { return containerizer.Failed{ID: id} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.register()
			r.say(inExecutor("t1", true, with(func(ti *mesos.TaskInfo) {
				ti.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new(strings.Repeat("x", large))}}}
			})))
			r.say(inExecutor("t2", false))
			r.killTask("t1")
			r.ack("t1")
			if got := r.a.quota.used[""]; got < large {
				t.Errorf("during the launch, the principal is charged %d bytes", got)
			}
			r.container(end(r.a.State().Framework("f1").Executor("e").Container))
			if got := r.a.quota.used[""]; got <= 0 || got >= large {
				t.Errorf("after the launch, the principal is charged %d bytes", got)
			}
		})
	}
}

// Without the principal, the link can't limit its rate.
func TestMessageNamesItsPrincipal(t *testing.T) {
	t.Parallel()
	r, got := newRig(t), ""
	c := r.runExecutor(func(f *mesos.FrameworkInfo, _ *mesos.TaskInfo) { f.Principal = new("shop") })
	for _, e := range r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_MESSAGE.Enum()}}) {
		if sent, ok := e.(SendMaster); ok {
			got = string(sent.Msg.GetMessage().GetPrincipal())
		}
	}
	if want := "shop"; got != want {
		t.Errorf("got the principal %q, want %q", got, want)
	}
}
