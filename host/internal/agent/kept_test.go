package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// heaps simulates custom executors that keep the memory of their tasks. All tasks have the same size.
type heaps struct {
	*rig

	containers map[string]string // by executor
	tasks      map[string]string // the latest, by executor
	full       map[string]bool   // by container
	destroyed  []string          // executors
	seen       int               // effects
}

func newHeaps(t *testing.T) *heaps {
	h := &heaps{rig: newRig(t), containers: map[string]string{}, tasks: map[string]string{}, full: map[string]bool{}}
	h.register()
	return h
}

func (h *heaps) launch(executors ...string) {
	for _, id := range executors {
		h.tasks[id] = fmt.Sprint("t", len(h.log))
		h.say(inExecutor(h.tasks[id], h.containers[id] == "", with(func(ti *mesos.TaskInfo) { ti.Executor.ExecutorId.Value = &id })))
		if h.containers[id] == "" {
			h.containers[id] = h.subscribeExecutor(id)
		}
		h.answer()
		h.full[h.containers[id]] = true
	}
}

// runGroup starts a default executor with a small task and a large one. It returns the containers of the executor and the large task.
func (h *heaps) runGroup(id string) (executor, large string) {
	pod := with(func(ti *mesos.TaskInfo) { inPod(ti); ti.Executor.ExecutorId.Value = &id })
	small := with(func(ti *mesos.TaskInfo) { ti.Resources = nil })
	h.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunGroup{RunGroup: &linkv1.RunGroup{
		Tasks: []*linkv1.RunTask{inExecutor("small"+id, true, pod, small).GetRunTask(), inExecutor(id, true, pod).GetRunTask()},
	}}})
	f := h.a.frameworks["f1"]
	executor, large = f.current[id].container.id, f.tasks[id].own.id
	for _, c := range []string{executor, f.tasks["small"+id].own.id, large} {
		h.container(containerizer.Started{ID: c, Pid: 42})
	}
	return executor, large
}

func (h *heaps) finish(executors ...string) {
	for _, id := range executors {
		h.step(ExecutorCall{ID: 2, Container: h.containers[id], Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{
			Status: &mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: proto.String(h.tasks[id])}, State: mesos.TaskState_TASK_FINISHED.Enum(), Uuid: fmt.Appendf(nil, "%016d", len(h.log)),
			},
		}}})
		h.answer()
	}
}

func (h *heaps) answer() {
	for ; h.seen < len(h.log); h.seen++ {
		switch e := h.log[h.seen].(type) {
		case Resize:
			answer := Resized{Container: e.Container}
			if h.full[e.Container] && e.Resources.IsEmpty() {
				answer.Err, answer.Overdrawn = "no", true
			}
			h.step(answer)
		case Destroy:
			if c := h.a.containers[e.Container]; c != nil && c.task == nil {
				h.destroyed = append(h.destroyed, c.executor.id)
			}
		}
	}
}

func (h *heaps) expectDestroyed(want ...string) {
	h.t.Helper()
	if !slices.Equal(h.destroyed, want) {
		h.t.Fatalf("destroyed %q, want %q", h.destroyed, want)
	}
}

// A task that moves from executor to executor can't leave its memory in all of them.
func TestMemoryKeptInManyExecutors(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	for _, id := range []string{"a", "a", "b", "c", "c"} {
		h.launch(id)
		h.finish(id)
	}
	h.expectDestroyed("a", "b")
	for _, id := range []string{"a", "b", "c"} {
		h.container(containerizer.Exited{ID: h.containers[id]})
		h.container(containerizer.Cleaned{ID: h.containers[id]})
	}
	if len(h.a.keepers) > 0 {
		t.Errorf("still counted: %+v", h.a.keepers)
	}
}

// In a task group, a small task can keep the memory of a large one that has ended. A principal can't repeat that in many groups.
func TestMemoryKeptInManyGroups(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	for _, id := range []string{"a", "b", "c"} {
		executor, large := h.runGroup(id)
		h.full[executor] = true
		h.container(containerizer.Exited{ID: large, Known: true})
		h.container(containerizer.Cleaned{ID: large})
		h.answer()
	}
	h.expectDestroyed("a", "b")
}

// A task can't leave its memory in many executors that are shutting down.
func TestMemoryKeptDuringShutdown(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	for _, id := range []string{"a", "b", "c"} {
		h.launch(id)
		h.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f1", ExecutorId: id}}})
		h.finish(id)
	}
	h.expectDestroyed("a", "b")
}

// The tasks of groups that are shut down one after another keep their grace period.
func TestGroupsShutDownInTurn(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	for _, id := range []string{"a", "b"} {
		_, large := h.runGroup(id)
		h.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f1", ExecutorId: id}}})
		h.exited(large, 0)
		h.answer()
	}
	h.expectDestroyed()
	if h.getsMemory("next", "c") {
		t.Error("the memory that they may still have doesn't count")
	}
}

// survive leaves the memory of one task in each executor. All but the last are destroyed, and don't exit.
func (h *heaps) survive(executors ...string) {
	for _, id := range executors {
		h.launch(id)
		h.finish(id)
	}
	h.expectDestroyed(executors[:len(executors)-1]...)
}

// getsMemory sends a task to an executor, and reports whether the executor starts or grows at once.
func (h *heaps) getsMemory(task, executor string) bool {
	from := len(h.log)
	h.say(inExecutor(task, h.containers[executor] == "", with(func(ti *mesos.TaskInfo) { ti.Executor.ExecutorId.Value = &executor })))
	return h.gaveMemory(from)
}

func (h *heaps) gaveMemory(from int) bool {
	return slices.ContainsFunc(h.log[from:], func(e Effect) bool {
		_, launch := e.(Launch)
		resize, _ := e.(Resize)
		return launch || !resize.Resources.IsEmpty()
	})
}

// A principal can't keep more and more memory in executors that survive SIGKILL.
func TestMemoryKeptInSurvivors(t *testing.T) {
	t.Parallel()
	for name, executor := range map[string]string{"new executor": "d", "running executor": "c"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHeaps(t)
			h.survive("a", "b", "c")
			h.full[h.containers["c"]] = false
			h.pass(longestGrace)
			h.answer()
			if h.getsMemory("refused", executor) {
				t.Fatal("the executor got more memory")
			}
			h.run("command")
			h.pass(h.a.cfg.ShutdownGrace + longestGrace)
			if s := h.lastUpdate("refused"); s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "haven't exited") {
				t.Fatalf("after the timeout: %v", s)
			}
			if k := h.a.keepers[""]; len(k.waiting) > 0 {
				t.Errorf("%d executors still wait", len(k.waiting))
			}
			if h.getsMemory("late", executor) {
				t.Fatal("the executor got more memory at the second attempt")
			}
			from := len(h.log)
			if h.container(containerizer.Exited{ID: h.containers["a"]}); !h.gaveMemory(from) {
				t.Error("the task still waits, although only one executor hangs")
			}
		})
	}
}

// Executors that have been busy at the same time can all keep their heaps until their next tasks.
func TestHeapsKeptBetweenTasks(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	for _, stage := range [][]string{{"a", "b", "c"}, {"c"}, {"b", "a"}, {"c"}, {"a", "b", "c"}} {
		h.launch(stage...)
		h.finish(stage...)
	}
	h.expectDestroyed()
}

// An executor may free its memory just after it has reported the end of a task.
func TestMemoryFreedLate(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	for _, id := range []string{"a", "b", "c", "a"} {
		h.launch(id)
		h.finish(id)
		h.full[h.containers[id]] = false
	}
	h.expectDestroyed()
}

// An executor that keeps its heap has to be busy half of the time. Otherwise, one task could keep heaps on many agents.
func TestMemoryKeptBetweenShortTasks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		busy, idle int // seconds
		frees      bool
		evicted    bool
	}{
		{name: "mostly idle", busy: 1, idle: 8, evicted: true},
		{name: "half busy", busy: 8, idle: 8},
		{name: "mostly idle, but frees its memory late", busy: 0, idle: 8, frees: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			h, evicted := newHeaps(t), false
			wait := func(seconds int) {
				for i := 0; i < seconds && !evicted; i++ {
					h.pass(time.Second)
					h.answer()
					evicted = h.a.containers[h.containers["a"]].executor.evicted != ""
				}
			}
			for i := 0; i < 4 && !evicted; i++ { // with more, the agent would miss the master's pings
				h.launch("a")
				wait(c.busy)
				h.finish("a")
				h.full[h.containers["a"]] = !c.frees
				wait(c.idle)
			}
			if evicted != c.evicted {
				t.Errorf("evicted = %v, want %v", evicted, c.evicted)
			}
		})
	}
}

// A task that is killed before it reaches the executor doesn't give the executor its whole grace period back.
func TestMemoryKeptBetweenKilledTasks(t *testing.T) {
	t.Parallel()
	h := newHeaps(t)
	h.launch("a")
	h.finish("a")
	e := h.a.containers[h.containers["a"]].executor
	for i := 0; i < 32 && e.evicted == ""; i++ {
		if h.pass(time.Second); i%8 == 7 {
			id := fmt.Sprint("killed", i)
			h.say(inExecutor(id, false, with(func(ti *mesos.TaskInfo) { ti.Executor.ExecutorId.Value = new("a") })))
			h.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: id}}})
		}
		h.answer()
	}
	if e.evicted == "" {
		t.Error("the executor still has the memory")
	}
}
