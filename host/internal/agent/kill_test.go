package agent

import (
	"bytes"
	"math"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestKillWithGrace(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1")
	r.killTask("t1")
	r.expect("append", "kill terminated", "timer kill 3s")
	r.pass(3 * time.Second)
	r.expect("kill killed", "timer kill 5s")
	r.container(containerizer.Exited{ID: c, WaitStatus: 9, Known: true})
	r.expect("cancel kill", "timer cleanup 10s")
	r.container(containerizer.Cleaned{ID: c})
	r.expect("append", "cancel cleanup", "update t1 TASK_KILLED", "timer update 10s", "destroy")
	if m := r.lastUpdate("t1").GetMessage(); m != "Command terminated with signal Killed" {
		t.Errorf("message %q", m)
	}
}

// The last status of a killed task says who killed it, even if the agent was restarted in between.
func TestKilledBy(t *testing.T) {
	t.Parallel()
	for by, want := range map[string]string{
		"":                "Command terminated with signal Terminated",
		"principal 'ops'": "Killed by principal 'ops': Command terminated with signal Terminated",
	} {
		r := newRig(t)
		r.register()
		c := r.run("t1")
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: "t1", KilledBy: by}}})
		r.killTask("t1") // asking again changes nothing
		r.start(containerizer.Recovered{ID: c, State: containerizer.Running, Pid: 42})
		r.register()
		r.exited(c, 15)
		if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_KILLED || s.GetMessage() != want {
			t.Errorf("killed by %q: %s %q", by, s.GetState(), s.GetMessage())
		}
	}
}

func TestContainerThatSurvivesSIGKILL(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	r.killTask("t1", 0)
	r.expect("append", "kill killed", "timer kill 5s")
	r.pass(5 * time.Second)
	r.expect("destroy")
}

func TestKillGrace(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		task  []taskOption
		kill  []time.Duration
		grace string
	}{
		"default":    {grace: "timer kill 3s"},
		"the task's": {task: []taskOption{killPolicy(7 * time.Second)}, grace: "timer kill 7s"},
		"the KILL's": {task: []taskOption{killPolicy(7 * time.Second)}, kill: []time.Duration{time.Minute}, grace: "timer kill 1m0s"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.register()
			r.run("t1", tt.task...)
			r.killTask("t1", tt.kill...)
			r.expect("append", "kill terminated", tt.grace)
		})
	}
}

// The master has given up on the task, and offers its resources to others. So the task can't choose how long it stays.
func TestKillByMasterLimitsTheGracePeriod(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1", killPolicy(1000*time.Hour))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: "t1", KilledBy: linkv1.ByMaster}}})
	r.expect("append", "kill terminated", "timer kill 5s")
}

func TestRepeatedKillOnlyShortensTheGracePeriod(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	r.killTask("t1", 30*time.Second)
	r.pass(2 * time.Second)
	r.killTask("t1", 5*time.Second)
	r.expect("append", "timer kill 3s")
	r.killTask("t1", time.Hour)
	r.expect()
	r.pass(3*time.Second - 1)
	r.killTask("t1", 5*time.Second)
	r.expect()
	r.pass(1)
	r.expect("kill killed", "timer kill 5s")
	r.killTask("t1", 0)
	r.expect()
}

func TestKillingState(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", capability(mesos.FrameworkInfo_Capability_TASK_KILLING_STATE))
	r.killTask("t1")
	r.expect("append", "update t1 TASK_KILLING", "timer update 10s", "kill terminated", "timer kill 3s")
	r.killTask("t1")
	r.expect()
	r.exited(c, 0)
	r.ack("t1")
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_KILLED || s.GetMessage() != "Command exited with status 0" {
		t.Errorf("last update %v", s)
	}
}

func TestKillDuringLaunch(t *testing.T) {
	t.Parallel()
	reported := []string{"update t1 TASK_KILLED REASON_TASK_KILLED_DURING_LAUNCH", "timer update 10s", "destroy"}
	endings := map[string]func(r *rig, c string){
		"never started": func(r *rig, c string) {
			r.container(containerizer.Failed{ID: c, Reason: containerizer.Destroyed, Message: "destroyed"})
			r.expect(append([]string{"append"}, reported...)...)
		},
		"started anyway": func(r *rig, c string) {
			r.container(containerizer.Started{ID: c, Pid: 3})
			r.expect()
			r.container(containerizer.Exited{ID: c, WaitStatus: 9, Known: true})
			r.container(containerizer.Cleaned{ID: c})
			r.expect(append([]string{"append", "cancel cleanup"}, reported...)...)
		},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.register()
			c := r.launch("t1")
			r.killTask("t1")
			r.expect("append", "destroy")
			r.killTask("t1")
			r.expect()
			end(r, c)
			if n := len(updates(r.log, "t1")); n != 1 {
				t.Errorf("got %d updates, want 1", n)
			}
		})
	}
}

func TestMaxCompletionTime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.launch("t1", completionTime(2*time.Second))
	r.container(containerizer.Started{ID: c, Pid: 42})
	r.expect("append", "update t1 TASK_STARTING", "timer update 10s", "timer completion 2s")
	r.ack("t1")
	r.ack("t1")
	r.pass(2 * time.Second)
	r.expect("append", "kill killed", "timer kill 5s")
	r.exited(c, 9)
	r.expect("append", "cancel cleanup", "update t1 TASK_FAILED REASON_MAX_COMPLETION_TIME_REACHED", "timer update 10s", "destroy")
}

// Some frameworks set max_completion_time to the largest int64 to mean "no limit".
func TestLongestCompletionTime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.pass(time.Second)
	r.run("t1", completionTime(math.MaxInt64))
	r.pass(time.Second)
	if r.a.task("f1", "t1").kill != nil {
		t.Error("the task was killed")
	}
}

func TestKillWinsOverCompletionTime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1", completionTime(2*time.Second))
	r.killTask("t1", 10*time.Second)
	r.expect("append", "cancel completion", "kill terminated", "timer kill 10s")
	r.pass(5 * time.Second)
	r.exited(c, 15)
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_KILLED || s.Reason != nil {
		t.Errorf("last update %v", s)
	}
}

func TestKillOfUnknownTask(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.killTask("nope")
	r.expect("update nope TASK_DROPPED REASON_EXECUTOR_TERMINATED")
	first := r.lastUpdate("nope").GetUuid()
	r.run("t1")
	r.killTask("nope")
	r.expect("update nope TASK_DROPPED REASON_EXECUTOR_TERMINATED")
	if again := r.lastUpdate("nope").GetUuid(); !bytes.Equal(first, again) {
		t.Errorf("the second update has the UUID %[2]x, want %[1]x as in the first", first, again)
	}
	r.killTask("other")
	if other := r.lastUpdate("other").GetUuid(); bytes.Equal(first, other) {
		t.Error("the updates of two tasks have the same UUID")
	}
}

func TestKillOfCompletedTaskIsNotAnswered(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.exited(r.run("t1"), 0)
	r.ack("t1")
	r.killTask("t1")
	r.expect()
}

func TestShutdownFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	running := r.run("t1")
	r.launch("t2")
	r.exited(r.run("t3"), 0) // not acknowledged, so the master may not know
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	r.expect("append", "kill terminated", "timer kill 5s", "destroy", "update t3 TASK_FINISHED", "cancel update", "timer sandbox 168h0m0s")
	r.say(runMessage("f1", "t4"))
	r.expect("update t4 TASK_DROPPED REASON_EXECUTOR_TERMINATED")
	r.container(containerizer.Exited{ID: running, WaitStatus: 15, Known: true})
	r.container(containerizer.Cleaned{ID: running})
	r.expect("append", "cancel cleanup", "update t1 TASK_KILLED", "destroy")
	if r.a.frameworks["f1"] == nil {
		t.Fatal("the framework is gone before its last task has ended")
	}
	for c := range r.a.containers {
		r.container(containerizer.Failed{ID: c, Reason: containerizer.Destroyed})
		r.container(containerizer.Cleaned{ID: c})
	}
	if len(r.a.frameworks) != 0 || !r.a.used.IsEmpty() {
		t.Errorf("frameworks %v are left, and resources %v in use", r.a.frameworks, r.a.used)
	}
	if s := r.a.State(); len(s.CompletedFrameworks()) != 1 || len(s.CompletedFrameworks()[0].Completed) != 3 {
		t.Errorf("completed: %+v", s.CompletedFrameworks())
	}
}

func TestShutdownExecutor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f1", ExecutorId: "t1"}}})
	r.expect("append", "kill terminated", "timer kill 5s")
}

func TestShutdownByOperator(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.run("t1")
	r.step(Shutdown{Reason: "asked"})
	r.expect("append", "timer exit 35s", "kill terminated", "timer kill 5s")
	r.say(runMessage("f1", "t2"))
	r.expect()
	r.exited(c, 15)
	r.expect("append", "cancel cleanup", "update t1 TASK_KILLED", "timer update 10s", "destroy", "cancel exit",
		"cancel update", "timer sandbox 168h0m0s", "sync agent.ForgetAgent")
	r.step(Synced{ID: 2})
	r.expect("unregister", "exit failed=false asked")
	if r.durable != "" {
		t.Errorf("the agent id %q wasn't deleted", r.durable)
	}
}

func TestShutdownByMaster(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Shutdown{Shutdown: &linkv1.Shutdown{Reason: "agent is gone"}}})
	r.expect("timer exit 35s", "cancel exit", "exit failed=true agent is gone")
	if r.durable == "" {
		t.Error("the agent id was deleted")
	}
}

func TestShutdownTimesOut(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	r.step(Shutdown{Reason: "asked"})
	r.pass(time.Minute)
	r.expect("exit failed=true asked; some tasks did not end in time")
}

// The agent answers a KILL for an unknown task, unless it has already reported the task's end or still will.
func TestKillUnknown(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		before func(r *rig)
		want   []string
	}{
		"unknown framework": {
			before: func(*rig) {},
			want:   []string{"update t1 TASK_DROPPED REASON_EXECUTOR_TERMINATED"},
		},
		"framework with another task": {
			before: func(r *rig) { r.launch("other") },
			want:   []string{"update t1 TASK_DROPPED REASON_EXECUTOR_TERMINATED"},
		},
		"end was acknowledged": {
			before: func(r *rig) {
				r.launch("other")
				r.exited(r.run("t1"), 0)
				r.ack("t1")
			},
		},
		"end of the framework's last task was acknowledged": {
			before: func(r *rig) {
				r.exited(r.run("t1"), 0)
				r.ack("t1")
			},
		},
		"end is not acknowledged": {
			before: func(r *rig) { r.exited(r.run("t1"), 0) },
		},
		"framework is shutting down": {
			before: func(r *rig) {
				r.launch("other")
				r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{
					ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"},
				}})
			},
		},
		"agent is shutting down and has ignored the task": {
			before: func(r *rig) {
				r.run("other")
				r.step(Shutdown{Reason: "maintenance"})
				r.say(runMessage("f1", "t1"))
			},
			want: []string{"update t1 TASK_DROPPED REASON_EXECUTOR_TERMINATED"},
		},
		"agent has shut down": {
			before: func(r *rig) {
				c := r.run("other")
				r.step(Shutdown{Reason: "maintenance"})
				r.exited(c, 0)
			},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.register()
			tt.before(r)
			r.killTask("t1")
			r.expect(tt.want...)
			if len(tt.want) == 0 {
				return
			}
			s := r.lastUpdate("t1")
			if len(s.GetUuid()) != 16 || s.GetSource() != mesos.TaskStatus_SOURCE_AGENT || s.GetMessage() != "The agent does not know the task" {
				t.Errorf("status %v", s)
			}
			r.ack("t1")
			r.expect() // nobody waits for the acknowledgement
		})
	}
}

// The longest possible grace period doesn't protect a task from a later kill.
func TestEndlessGraceCanBeShortened(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	r.pass(time.Second)
	r.killTask("t1", 1<<63-1)
	r.expect("append", "kill terminated", "timer kill 8760h0m0s")
	r.killTask("t1", time.Second)
	r.expect("append", "timer kill 1s")
}
