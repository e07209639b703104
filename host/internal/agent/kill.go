package agent

import (
	"cmp"
	"log/slog"
	"slices"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// destroyAfter is how long a container may take to end after SIGKILL before it's destroyed.
const destroyAfter = 5 * time.Second

// cause is why a task is killed. The numbers are stored on disk.
type cause uint64

const (
	causeKill       cause = 1 // a scheduler's KILL
	causeShutdown   cause = 2 // its executor, its framework or the agent shuts down
	causeCompletion cause = 3 // it has reached its max_completion_time
	causeLaunching  cause = 4 // any of these, while its container was being created
	causeUnhealthy  cause = 5 // its health check has failed too often
	causeGroup      cause = 6 // another task of its group has failed or was killed
	causePreempted  cause = 7 // the agent needs its revocable resources back
)

// kill describes how a task is being killed.
type kill struct {
	cause    cause
	asked    time.Time     // on the wall clock, which a restart doesn't reset
	deadline time.Duration // on the monotonic clock
	forced   int           // steps taken after the deadline
	by       string        // who killed it; empty for its framework
	policy   []byte        // of the KILL, for a custom executor
}

// killTask handles a KILL from the task's framework or from somebody else. In the latter case, the task's last status
// says who that was.
func (a *Agent) killTask(m *linkv1.KillTask) {
	t := a.task(m.GetFrameworkId(), m.GetTaskId())
	if t == nil {
		a.killUnknown(m)
		return
	}
	if t.delivered() {
		a.askToKill(t, m)
		return
	}
	a.endTask(t, kill{cause: causeKill, by: m.GetKilledBy()}, a.orderedGrace(t, m))
}

// orderedGrace is killGrace for a KillTask message. The master only kills a task on its own initiative once it has stopped counting the
// task's resources, so the grace period is capped in that case.
func (a *Agent) orderedGrace(t *task, m *linkv1.KillTask) time.Duration {
	grace := a.killGrace(t, m.GetKillPolicy())
	if m.GetKilledBy() == linkv1.ByMaster {
		return min(grace, a.cfg.ShutdownGrace)
	}
	return grace
}

// killGrace returns the grace period of the KILL, or else the task's, or else the agent's.
func (a *Agent) killGrace(t *task, encoded []byte) time.Duration {
	var policy mesos.KillPolicy
	if err := proto.Unmarshal(encoded, &policy); err == nil && policy.GracePeriod != nil {
		return time.Duration(policy.GracePeriod.GetNanoseconds())
	}
	if t.facts.killGrace >= 0 {
		return t.facts.killGrace
	}
	return a.cfg.KillGrace
}

// killUnknown reports that a task is unknown, so that the scheduler doesn't wait forever for its end. There's no need
// to if the task has ended here recently, because its end was acknowledged, or if the agent is leaving and has reported
// the end of all its tasks.
func (a *Agent) killUnknown(m *linkv1.KillTask) {
	f := a.frameworks[m.GetFrameworkId()]
	over := a.exit != nil && a.exit.done || a.completedTask(m.GetFrameworkId(), m.GetTaskId())
	if f != nil && f.terminating || over {
		return
	}
	a.log(slog.LevelWarn, "asked to kill an unknown task", slog.String("framework", m.GetFrameworkId()),
		slog.String("task", m.GetTaskId()))
	a.sendDropped(m.GetFrameworkId(), m.GetTaskId(), m.GetLaunch(), "The agent does not know the task")
}

// sendDropped reports a task that the agent doesn't keep. The master replaces the state for frameworks that don't know it.
// launch is the number of the task's launch, or 0 if that isn't known.
func (a *Agent) sendDropped(framework, task string, launch uint64, message string) {
	u := a.newUpdate(task, task, a.unknownUUID(framework, task),
		agentStatus(mesos.TaskState_TASK_DROPPED, mesos.TaskStatus_REASON_EXECUTOR_TERMINATED, message))
	a.sendStatus(framework, "", task, launch, u, u.state)
}

// endTask kills a task, which has a grace period to end by itself. Another call can only shorten that period.
func (a *Agent) endTask(t *task, k kill, grace time.Duration) {
	const longest = 365 * 24 * time.Hour // a deadline that overflows could never be shortened
	grace = min(grace, longest)
	c := t.container()
	switch {
	case terminal(t.state):
		return
	case t.group != nil && t.group.queued:
		a.refuseGroup(t.group, agentStatus(mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH,
			k.text("Killed before delivery to the executor")))
		return
	case c == nil:
		return // a custom executor has it, or its group is being launched or refused
	}
	switch c.phase {
	case phaseAuthorizing:
		a.refuse(t, agentStatus(mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH,
			k.text("Killed before the task was launched")))
	case phaseLaunching:
		if t.kill == nil {
			k.cause = causeLaunching
			a.setKill(t, k, 0)
			if c.end.failed != nil { // see containerFailed
				a.finish(c)
			} else {
				a.emit(Destroy{Container: c.id})
			}
		}
	case phaseRunning:
		if t.kill != nil {
			a.shortenKill(t, grace)
			return
		}
		a.beginKill(t, k, max(grace, 0))
	}
}

func (a *Agent) setKill(t *task, k kill, grace time.Duration) {
	k.asked, k.deadline = a.now.Wall, a.now.Mono+grace
	t.kill = &k
	a.writeKill(t)
	a.touch(t.executor)
}

func (a *Agent) beginKill(t *task, k kill, grace time.Duration) {
	a.setKill(t, k, grace)
	a.stopChecks(t)
	a.cancelTimer(t.timer(TimerCompletion))
	if t.framework().killingState {
		a.update(t, a.executorStatus(t, mesos.TaskState_TASK_KILLING, k.text("")))
	}
	if grace == 0 {
		a.forceKill(t)
		return
	}
	a.emit(Stop{Container: t.container().id})
	a.setTimer(t.timer(TimerKill), grace)
}

// text adds who killed the task to a message, unless that was its framework.
func (k *kill) text(message string) string {
	switch {
	case k.by == "":
		return message
	case message == "":
		return "Killed by " + k.by
	}
	return "Killed by " + k.by + ": " + message
}

// shortenKill applies a new grace period, which counts from the first call. A longer one changes nothing.
func (a *Agent) shortenKill(t *task, grace time.Duration) {
	elapsed := max(a.now.Wall.Sub(t.kill.asked), 0)
	deadline := a.now.Mono + max(grace-elapsed, 0)
	if t.kill.forced > 0 || deadline >= t.kill.deadline {
		return
	}
	t.kill.deadline = deadline
	a.writeKill(t)
	a.setTimer(t.timer(TimerKill), deadline-a.now.Mono)
}

// forceKill sends SIGKILL when the grace period is over. If the task survives that, the next call destroys its
// container. In a task group, forceGroup then takes over.
func (a *Agent) forceKill(t *task) {
	c := t.container()
	if c == nil { // see askToKill
		a.evict(t.executor, "it has ignored that "+t.kill.by+" killed one of its tasks")
		return
	}
	if c.phase != phaseRunning || t.kill == nil {
		return
	}
	t.kill.forced++
	if t.kill.forced == 1 {
		a.emit(Kill{Container: c.id, Signal: syscall.SIGKILL})
		a.setTimer(t.timer(TimerKill), destroyAfter)
		return
	}
	if t.kill.forced == 2 {
		a.log(slog.LevelWarn, "container survived SIGKILL; destroying it", slog.String("container", c.id))
		a.emit(Destroy{Container: c.id})
	}
	if c != t.executor.container {
		a.forceGroup(t)
	}
}

// forceGroup destroys the executor of a task that can't be killed, once all its other tasks have ended or been sent SIGKILL. A process that
// an ended task has left in the executor's container can keep the task from exiting.
func (a *Agent) forceGroup(t *task) {
	e := t.executor
	spared := func(o *task) bool { return !terminal(o.state) && (o.kill == nil || o.kill.forced == 0) }
	if t.kill.forced == 2 || slices.ContainsFunc(e.tasks, spared) {
		a.setTimer(t.timer(TimerKill), destroyAfter)
	} else if e.container != nil && e.container.phase == phaseRunning {
		a.destroyExecutor(e, cmp.Or(e.stop, stopShutdown))
	}
}

func (a *Agent) completionTimeReached(t *task) {
	if t.container().phase == phaseRunning && t.kill == nil {
		a.beginKill(t, kill{cause: causeCompletion}, 0)
	}
}

func (a *Agent) writeKill(t *task) {
	a.write(record.KillKey(t.framework().id, t.id), record.Kill{
		Cause:    uint64(t.kill.cause),
		Asked:    t.kill.asked,
		Deadline: a.now.Wall.Add(t.kill.deadline - a.now.Mono),
		By:       t.kill.by,
		Policy:   t.kill.policy,
	}.Encode())
}
