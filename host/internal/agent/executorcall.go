package agent

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// CallID identifies a call of an executor. That of a SUBSCRIBE also identifies its event stream. It's never 0, and never reused.
type CallID uint64

// ExecutorCall is a valid SUBSCRIBE, UPDATE or MESSAGE of a custom executor. AnswerExecutor answers it.
type ExecutorCall struct {
	ID CallID
	// Container is that of the executor.
	Container string
	// Call belongs to the Agent until it has answered.
	Call *executorv1.Call
}

// ExecutorGone reports that an executor's event stream has ended, whichever side closed it.
type ExecutorGone struct {
	Stream    CallID
	Container string
}

// AnswerExecutor answers an ExecutorCall. An update that it accepts is recorded.
type AnswerExecutor struct {
	ID     CallID
	Answer Answer
}

// Answer is what became of an executor's call.
type Answer uint8

// The answers.
const (
	// AnswerAccepted means that the agent has handled the call.
	AnswerAccepted Answer = iota
	// AnswerUnknown means that no custom executor runs in the container.
	AnswerUnknown
	// AnswerUnsubscribed means that the executor has to subscribe first.
	AnswerUnsubscribed
	// AnswerForeign means that an update is about a task that the executor wasn't given.
	AnswerForeign
	// AnswerFull means that there is no room for an update until the framework has acknowledged earlier ones.
	AnswerFull
)

// SendExecutor sends an event to an executor. If the stream has ended, the event is dropped.
type SendExecutor struct {
	Stream CallID
	Event  *executorv1.Event
}

// CloseExecutor ends an event stream after the events that were sent to it.
type CloseExecutor struct{ Stream CallID }

func (ExecutorCall) event()    {}
func (ExecutorGone) event()    {}
func (AnswerExecutor) effect() {}
func (SendExecutor) effect()   {}
func (CloseExecutor) effect()  {}

func (a *Agent) executorCall(ev ExecutorCall) {
	answer := AnswerAccepted
	switch c := a.containers[ev.Container]; {
	case c == nil || c.task != nil || !c.executor.custom || c.phase == phaseAuthorizing || c.phase == phaseOver:
		answer = AnswerUnknown
	case ev.Call.GetType() == executorv1.Call_SUBSCRIBE:
		a.subscribe(c.executor, ev.ID, ev.Call.GetSubscribe())
	case !c.executor.subscribed:
		answer = AnswerUnsubscribed
	case ev.Call.GetType() == executorv1.Call_UPDATE:
		answer = a.executorUpdate(c.executor, ev.Call.GetUpdate().GetStatus())
	case !a.reportsOn(c.executor.framework), c.executor.framework.terminating:
		a.counts.invalidMessages++
	default:
		a.counts.validMessages++
		a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{
			FrameworkId: c.executor.framework.id, ExecutorId: c.executor.id, Data: ev.Call.GetMessage().GetData(),
			Principal: []byte(c.executor.framework.principal),
		}}})
	}
	a.budget.Then(func() { a.emit(AnswerExecutor{ID: ev.ID, Answer: answer}) })
}

// subscribe gives an executor a new stream, and makes up for what got lost with the old one, in both directions.
func (a *Agent) subscribe(e *executor, stream CallID, call *executorv1.Call_Subscribe) {
	lost := e.framework.restarted()
	if e.subscribed {
		lost = e.framework.dropped(mesos.TaskStatus_REASON_EXECUTOR_UNREGISTERED, "The executor lost its connection before it got the task")
	}
	a.closeStream(e)
	e.stream, e.subscribed = stream, true
	info, _ := decode[mesos.ExecutorInfo]("executor", e.id, e.info) // both were read before
	fi, _ := decode[mesos.FrameworkInfo]("framework", e.framework.id, e.framework.info)
	agent := proto.CloneOf(a.info)
	agent.Checkpoint = nil // the v1 API doesn't have it
	a.tellExecutor(e, &executorv1.Event{Type: executorv1.Event_SUBSCRIBED.Enum(), Subscribed: &executorv1.Event_Subscribed{
		ExecutorInfo: info, FrameworkInfo: fi, AgentInfo: agent, ContainerId: e.container.message(),
	}})
	if e.stop == 0 {
		a.cancelTimer(e.timer(TimerExecutor))
	} else {
		a.tellExecutor(e, &executorv1.Event{Type: executorv1.Event_SHUTDOWN.Enum()})
	}
	has := map[string]bool{}
	for _, ti := range call.GetUnacknowledgedTasks() {
		has[ti.GetTaskId().GetValue()] = true
	}
	loop.Each(a.budget, call.GetUnacknowledgedUpdates(), func(u *executorv1.Call_Update) {
		has[u.GetStatus().GetTaskId().GetValue()] = true
		a.executorUpdate(e, u.GetStatus())
	})
	a.eachLiveTask(e.tasks, func(t *task) {
		switch {
		case !t.delivered():
		case t.state == mesos.TaskState_TASK_STAGING && !has[t.id]:
			a.terminate(t, proto.CloneOf(lost))
		case t.kill != nil:
			a.sendKill(t)
		}
	})
	a.unsettle(e)
}

func (a *Agent) executorGone(ev ExecutorGone) {
	if c := a.containers[ev.Container]; c != nil && c.task == nil && c.executor.stream == ev.Stream {
		c.executor.stream = 0
		a.awaitSubscription(c.executor, a.cfg.RegistrationTimeout)
	}
}

// awaitSubscription limits how long a custom executor may stay without a stream.
func (a *Agent) awaitSubscription(e *executor, timeout time.Duration) {
	if e.custom && e.stream == 0 && e.stop == 0 {
		a.setTimer(e.timer(TimerExecutor), timeout)
	}
	a.unsettle(e)
}

func (a *Agent) tellExecutor(e *executor, ev *executorv1.Event) {
	if e.stream != 0 {
		a.emit(SendExecutor{Stream: e.stream, Event: ev})
	}
}

func (a *Agent) closeStream(e *executor) {
	if e.stream != 0 {
		a.emit(CloseExecutor{Stream: e.stream})
		e.stream = 0
	}
}

func (a *Agent) messageToExecutor(m *linkv1.FrameworkMessage) {
	var e *executor
	if f := a.frameworks[m.GetFrameworkId()]; f != nil {
		e = f.current[m.GetExecutorId()]
	}
	if e == nil || e.stream == 0 {
		a.counts.invalidMessages++
		return
	}
	a.counts.validMessages++
	a.tellExecutor(e, &executorv1.Event{
		Type: executorv1.Event_MESSAGE.Enum(), Message: &executorv1.Event_Message{Data: append([]byte{}, m.GetData()...)},
	})
}

// askToKill passes a KILL on to a custom executor. What comes of it is the framework's business. But if somebody else has killed
// the task, it has to end: the executor is shut down if it doesn't obey.
func (a *Agent) askToKill(t *task, m *linkv1.KillTask) {
	grace := min(max(a.orderedGrace(t, m), 0), maxShutdownGrace) + destroyAfter
	if t.kill == nil || t.kill.by == "" || m.GetKilledBy() != "" && a.now.Mono+grace < t.kill.deadline {
		a.setKill(t, kill{cause: causeKill, by: m.GetKilledBy(), policy: m.GetKillPolicy()}, grace)
		a.enforceKill(t)
	}
	a.sendKill(t)
}

func (a *Agent) enforceKill(t *task) {
	if t.kill != nil && t.kill.by != "" {
		a.setTimer(t.timer(TimerKill), t.kill.deadline-a.now.Mono)
	}
}

func (a *Agent) sendKill(t *task) {
	k := &executorv1.Event_Kill{TaskId: &mesos.TaskID{Value: proto.String(t.id)}}
	if len(t.kill.policy) > 0 {
		k.KillPolicy, _ = decode[mesos.KillPolicy]("kill policy of task", t.id, t.kill.policy) // without it, the task's own applies
	}
	a.tellExecutor(t.executor, &executorv1.Event{Type: executorv1.Event_KILL.Enum(), Kill: k})
}
