package agent

import (
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// stop is why the agent ends an executor. The numbers are stored on disk.
type stop uint64

const (
	stopShutdown       stop = 1 // it gets a grace period
	stopIdle           stop = 2 // it has no tasks
	stopRegistration   stop = 3 // it never subscribed
	stopReregistration stop = 4 // it didn't subscribe again
	stopPreempted      stop = 5 // the agent needs its revocable resources back
	stopOverdrawn      stop = 6 // it has resources that others get; see keepers and getsLostDisk
)

// acknowledgementWait is how long the default executor stays after its tasks have ended, unless that is acknowledged earlier. So
// frameworks hear of the tasks first.
const acknowledgementWait = time.Second

// shutdownGrace returns how long an executor and its tasks may take to end. It can have more than the agent's period only as long
// as its framework is charged for all that it uses, and the agent stays.
func (a *Agent) shutdownGrace(e *executor) time.Duration {
	switch {
	case e.described == nil || e.grace < 0:
		return a.cfg.ShutdownGrace
	case a.exit != nil || e.framework.terminating || e.evicted != "":
		return min(e.grace, a.cfg.ShutdownGrace)
	}
	return e.grace
}

// lingers reports whether an executor is shutting down with a longer grace period than the agent's. Meanwhile, it must still give
// back what its tasks leave.
func (a *Agent) lingers(e *executor) bool {
	return e.stage == stageAlive && e.stop == stopShutdown && e.container != nil && e.container.phase == phaseRunning &&
		a.shutdownGrace(e) > a.cfg.ShutdownGrace
}

// shutDown asks an executor to end. Another call can only shorten its grace period.
func (a *Agent) shutDown(e *executor) {
	grace := a.shutdownGrace(e)
	if e.takesTasks() {
		a.setStop(e, stopShutdown)
		a.cancelTimer(e.timer(TimerExecutor))
		a.tellExecutor(e, &executorv1.Event{Type: executorv1.Event_SHUTDOWN.Enum()})
	}
	if e.stop != stopShutdown || e.stage != stageAlive || e.container == nil {
		return
	}
	if due, set := a.timers[e.timer(TimerExecutor)]; e.custom && (!set || due > a.now.Mono+grace) {
		a.setTimer(e.timer(TimerExecutor), grace)
		if !set && e.container.phase == phaseRunning {
			a.emit(Stop{Container: e.container.id, Told: true})
		}
	}
	a.eachLiveTask(e.tasks, func(t *task) { a.endTask(t, kill{cause: causeShutdown}, grace) })
}

// evict shuts down an executor that is in the way of others. It gets at most the agent's grace period.
func (a *Agent) evict(e *executor, why string) {
	a.noteEviction(e, why)
	a.recordExecutor(e)
	a.shutDown(e)
}

func (a *Agent) noteEviction(e *executor, why string) {
	a.log(slog.LevelInfo, "shutting down an executor", slog.String("framework", e.framework.id), slog.String("executor", e.id),
		slog.String("reason", why))
	e.evicted = why
}

// A principal can have maxUnpaid executors that have no tasks and less than paidMemory. Nobody is charged for what they use.
const (
	maxUnpaid  = 16
	paidMemory = resource.Scalar(32_000)
)

// countUnpaid updates the number of such executors, and reports whether this is one too many.
func (a *Agent) countUnpaid(e *executor) (tooMany bool) {
	was, principal := e.unpaid, e.framework.principal
	e.unpaid = e.resources.Amount("mem") < paidMemory && (e.takesTasks() || a.lingers(e)) && e.idle()
	switch {
	case e.unpaid && !was:
		a.unpaid[principal]++
	case was && !e.unpaid:
		if a.unpaid[principal]--; a.unpaid[principal] == 0 {
			delete(a.unpaid, principal)
		}
	}
	return e.unpaid && !was && a.unpaid[principal] > maxUnpaid
}

func (a *Agent) setStop(e *executor, why stop) {
	e.stop = why
	a.recordExecutor(e)
	a.unsettle(e)
}

// endIdle ends an executor that has nothing to do: the default executor once its tasks have ended, and a custom one whose tasks
// have all ended before they reached it.
func (a *Agent) endIdle(e *executor) {
	switch c := e.container; {
	case c.phase == phaseAuthorizing:
		a.finishExecutor(e, nil)
	case e.stop == stopIdle || e.stop == stopPreempted || e.stop == stopOverdrawn:
	case e.stream != 0:
		a.shutDown(e)
	case e.custom || len(e.tasks) == 0 || a.exit != nil || len(e.withheldTasks()) > 0:
		a.destroyExecutor(e, stopIdle)
	default:
		if _, set := a.timers[e.timer(TimerExecutor)]; !set {
			a.setTimer(e.timer(TimerExecutor), acknowledgementWait)
		}
	}
}

func (a *Agent) destroyExecutor(e *executor, why stop) {
	a.setStop(e, why)
	a.cancelTimer(e.timer(TimerExecutor))
	a.emit(Destroy{Container: e.container.id})
}

func (a *Agent) executorTimer(id TimerID) {
	c := a.containers[id.Key]
	if c == nil || c.phase > phaseRunning {
		return
	}
	switch e := c.executor; {
	case id.Kind == TimerResize:
		a.unsettle(e)
	case id.Kind == TimerHold:
		a.holdTimedOut(e)
	case !e.custom:
		if e.idle() {
			a.destroyExecutor(e, stopIdle)
		}
	case e.stop != 0:
		a.emit(Destroy{Container: c.id})
	case e.subscribed || e.recovered:
		a.destroyExecutor(e, stopReregistration)
	default:
		a.destroyExecutor(e, stopRegistration)
	}
}

// executorEnd returns the status of the tasks that an executor leaves behind. Its container has ended or never started.
func (a *Agent) executorEnd(c *container) *mesos.TaskStatus {
	switch e := c.executor; {
	case c.preempted():
		return a.preemption(c)
	case c.end.restarted:
		return e.framework.restarted()
	case c.end.failed != nil && e.stop != stopOverdrawn:
		return launchFailed(c.end.failed.Message)
	case len(c.end.limitations) > 0:
		return a.limitation(c)
	case e.stop == stopRegistration:
		return agentStatus(mesos.TaskState_TASK_FAILED, mesos.TaskStatus_REASON_EXECUTOR_REGISTRATION_TIMEOUT,
			"Executor did not register within "+a.cfg.RegistrationTimeout.String())
	case e.stop == stopReregistration:
		return agentStatus(e.framework.lost(mesos.TaskState_TASK_GONE), mesos.TaskStatus_REASON_EXECUTOR_REREGISTRATION_TIMEOUT,
			"Executor did not reregister in time")
	}
	message := "Executor terminated"
	if c.end.known {
		message = "Executor " + describeWait(c.end.waitStatus)
	}
	if why := c.executor.evicted; why != "" {
		message += "; the agent shut it down because " + why
	}
	s := agentStatus(mesos.TaskState_TASK_FAILED, mesos.TaskStatus_REASON_EXECUTOR_TERMINATED, message)
	s.ContainerStatus = a.containerStatus(c)
	return s
}

// finishExecutor ends the remaining tasks of an executor with a status, and then records the executor's own end. Its container
// has ended, or hasn't been launched.
func (a *Agent) finishExecutor(e *executor, status *mesos.TaskStatus) {
	if c := e.container; c != nil {
		a.cancelTimer(e.timer(TimerExecutor))
		a.cancelTimer(e.timer(TimerResize))
		a.endHold(e)
		switch {
		case c.phase == phaseAuthorizing:
			a.abandonQuestion(c.id)
			delete(a.containers, c.id)
			e.container = nil
		case !e.custom && e.stop == stopIdle && len(c.end.limitations) == 0:
			e.status = 0
		case c.end.known:
			e.status = c.end.waitStatus
		}
	}
	a.closeStream(e)
	e.first, e.image, e.queue = nil, "", nil
	a.sendWithheld(e)
	a.eachLiveTask(e.tasks, func(t *task) { a.abandon(t, proto.CloneOf(status)) })
	a.budget.Then(func() {
		e.stage, e.tasksSum, e.released = stageEnded, resource.Resources{}, nil
		a.release(e.resources, &e.held)
		a.recordExecutor(e)
		if e.container != nil {
			a.emit(Destroy{Container: e.container.id}) // its end is recorded
		}
		a.unsettle(e)
	})
}

// abandon ends a task whose executor has ended.
func (a *Agent) abandon(t *task, status *mesos.TaskStatus) {
	t.group.queued, t.group.ending, t.secrets = false, true, nil
	if t.own != nil {
		a.finish(t.own)
		return
	}
	if t.kill != nil && t.kill.by != "" {
		status.State, status.Message = mesos.TaskState_TASK_KILLED.Enum(), proto.String(t.kill.text(status.GetMessage()))
	}
	a.terminate(t, status)
}

// settleEnded tells the master that an executor has ended, and removes the executor after its last task. Until the master is
// told, registrations include the executor. So the news can't be mistaken for that about a later executor with the same id.
func (a *Agent) settleEnded(e *executor) {
	f := e.framework
	if e.stage == stageEnded && (a.link.registered || f.terminating) {
		e.stage = stageReported
		delete(f.current, e.id)
		a.recordExecutor(e)
		if a.reportsOn(f) {
			a.sendExited(f.id, e.id, e.status)
		}
	}
	if e.stage == stageReported && len(e.tasks) == 0 {
		a.charge(f, -e.size-a.watchSize()-e.history)
		a.retire(e)
		a.completeFramework(f)
	}
	a.exitIfDone()
}

func (a *Agent) sendExited(framework, executor string, status int) {
	a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_ExecutorExited{ExecutorExited: &linkv1.ExecutorExited{
		FrameworkId: framework, ExecutorId: executor, Status: containerizer.ReportedStatus(status),
	}}})
}
