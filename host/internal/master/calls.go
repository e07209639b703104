package master

import (
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Call is any call of a subscribed scheduler except SUBSCRIBE. Its type must be set, and so must the field that
// belongs to the type.
type Call struct {
	Framework string
	// Stream is the stream id that came with the call. The master drops calls that don't name the framework's
	// current stream.
	Stream StreamID
	// Call is kept by the master and must not be modified afterwards.
	Call *scheduler.Call
	// Constraints are those of an UPDATE_FRAMEWORK. The master doesn't read them from Call.
	Constraints Constraints
	// More has the other calls of the same request. It's set only if all calls are ACKNOWLEDGE.
	More      []*scheduler.Call
	Principal string
	// Caller is the rest of what policies know about the principal. Agents get it with each launch.
	Caller []byte
	// Denied lists the parts of the call that the authorizer refuses, in the order of the call. The master
	// carries out the rest.
	Denied []Denial
	// Trusted has the ways in which the authorizer lets the tasks of an ACCEPT run. Those that it lacks keep Mesos's rule for users.
	Trusted map[*mesos.TaskInfo]runas.Trusts
	// Reply identifies the caller, who gets exactly one Reply.
	Reply ReplyID
}

// WholeCall means the whole call as a Denial's Operation, and the whole operation as its Task.
const WholeCall = -1

// Denial is one part of a call that the authorizer refuses.
type Denial struct {
	// Operation is the index of an operation in an ACCEPT, or WholeCall.
	Operation int
	// Task is the index of a task in that operation, or WholeCall.
	Task int
	// Reason is the message for the framework.
	Reason string
}

func (ev Call) subject(*Master) subject { return frameworkSubject(ev.Framework) }
func (ev Call) name() string            { return strings.ToLower(ev.Call.GetType().String()) }

// handle checks the framework and its stream again, because they may have changed after the HTTP handler's check.
func (ev Call) handle(m *Master) {
	f := m.frameworks.get(ev.Framework)
	switch {
	case f == nil || !f.Connected || f.Stream != ev.Stream:
		m.count(countDroppedMessages)
		m.reply(ev.Reply, ReplyConflict, "the framework has been removed or has subscribed again")
		return
	case f.Principal != ev.Principal && ev.Principal != "":
		m.count(countDroppedMessages)
		m.reply(ev.Reply, ReplyForbidden, "the framework belongs to another principal")
		return
	}
	if len(ev.Denied) > 0 && ev.Denied[0].Operation == WholeCall {
		m.reply(ev.Reply, ReplyForbidden, ev.Denied[0].Reason)
		m.complain(slog.LevelInfo, f.Principal, "call refused", slog.String("framework", f.ID), slog.String("type", ev.Call.GetType().String()),
			slog.String("reason", ev.Denied[0].Reason))
		return
	}
	if ev.Call.GetType() == scheduler.Call_UPDATE_FRAMEWORK {
		m.updateFramework(m.editFramework(f.ID), ev.Call.GetUpdateFramework(), ev.Constraints, ev.Reply)
		return
	}
	m.callOf(f, ev)
	m.replyWhenDone(ev.Reply)
}

func (m *Master) callOf(f *Framework, ev Call) {
	c := ev.Call
	switch c.GetType() {
	case scheduler.Call_TEARDOWN:
		m.count(countUnregisterFramework)
		m.removeFramework(m.editFramework(f.ID))
	case scheduler.Call_ACCEPT:
		m.acceptOffers(f, acceptance{call: c.GetAccept(), denied: ev.Denied, trusted: ev.Trusted, caller: ev.Caller})
	case scheduler.Call_DECLINE:
		m.decline(f, c.GetDecline())
	case scheduler.Call_REVIVE:
		m.revive(f, c.GetRevive().GetRoles())
	case scheduler.Call_SUPPRESS:
		m.suppress(f, c.GetSuppress().GetRoles())
	case scheduler.Call_KILL:
		m.kill(f, c.GetKill())
	case scheduler.Call_SHUTDOWN:
		m.shutdownExecutor(f, c.GetShutdown())
	case scheduler.Call_ACKNOWLEDGE:
		m.acknowledge(f, c.GetAcknowledge())
		if len(ev.More) > 0 {
			loop.Each(m.budget, ev.More, func(c *scheduler.Call) { m.acknowledge(f, c.GetAcknowledge()) })
		}
	case scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS:
		m.acknowledgeOperation(f, c.GetAcknowledgeOperationStatus())
	case scheduler.Call_RECONCILE:
		m.reconcile(f, c.GetReconcile().GetTasks())
	case scheduler.Call_RECONCILE_OPERATIONS:
		m.reconcileOperations(f, c.GetReconcileOperations().GetOperations())
	case scheduler.Call_MESSAGE:
		m.message(f, c.GetMessage())
	case scheduler.Call_REQUEST:
		m.request(f, c.GetRequest().GetRequests())
	case scheduler.Call_ACCEPT_INVERSE_OFFERS:
		m.answerInverseOffers(f, c.GetAcceptInverseOffers(), allocatorv1.InverseOfferStatus_ACCEPT)
	case scheduler.Call_DECLINE_INVERSE_OFFERS:
		m.answerInverseOffers(f, c.GetDeclineInverseOffers(), allocatorv1.InverseOfferStatus_DECLINE)
	default:
		m.count(countDroppedMessages)
	}
}

// decline returns offers and filters out their resources for a while. Offers that are no longer valid are ignored.
func (m *Master) decline(f *Framework, call *scheduler.Call_Decline) {
	m.count(countDeclineOffers)
	m.returnHeld(f.ID, call.GetOfferIds(), m.filter(call.GetFilters()))
}

const (
	defaultRefusal = 5 * time.Second
	maxRefusal     = 365 * 24 * time.Hour
)

// filter converts Filters: 5 seconds if they are missing or invalid, and at most a year.
func (m *Master) filter(f *mesos.Filters) *allocator.Filter {
	refuse := defaultRefusal
	switch s := f.GetRefuseSeconds(); {
	case f == nil || f.RefuseSeconds == nil || math.IsNaN(s) || s < 0:
	case s == 0:
		return &allocator.Filter{}
	case s > maxRefusal.Seconds():
		refuse = maxRefusal
	default:
		refuse = time.Duration(s * float64(time.Second))
	}
	return &allocator.Filter{Refuse: max(refuse, m.cfg.AllocationInterval)}
}

// selectRoles returns the roles of a REVIVE or SUPPRESS call. No names mean all of the framework's roles. If a
// name isn't one of them, ok is false.
func selectRoles(f *Framework, named []string) (roles []string, ok bool) {
	if len(named) == 0 {
		return f.Roles, true
	}
	if len(named) > MaxRoles {
		return nil, false
	}
	for _, role := range named {
		if !f.HasRole(role) {
			return nil, false
		}
	}
	return sortedCopy(named), true
}

// revive resumes offers for roles, including resources that were declined.
func (m *Master) revive(f *Framework, named []string) {
	m.count(countReviveOffers)
	roles, ok := selectRoles(f, named)
	if !ok {
		m.complain(slog.LevelWarn, f.Principal, "REVIVE for roles that are not the framework's dropped", slog.String("framework", f.ID))
		return
	}
	f = m.editFramework(f.ID)
	f.Suppressed = without(f.Suppressed, roles)
	m.updateAllocator(allocator.Revived{Framework: f.ID, Roles: roles})
}

// suppress stops new offers for roles. Outstanding offers stay valid.
func (m *Master) suppress(f *Framework, named []string) {
	m.count(countSuppressOffers)
	roles, ok := selectRoles(f, named)
	if !ok {
		m.complain(slog.LevelWarn, f.Principal, "SUPPRESS for roles that are not the framework's dropped", slog.String("framework", f.ID))
		return
	}
	f = m.editFramework(f.ID)
	f.Suppressed = sortedCopy(slices.Concat(f.Suppressed, roles))
	m.updateAllocator(allocator.FrameworkChanged{Framework: f.forAllocator()})
}

// kill asks an agent to kill a task. It forwards every request, so that frameworks can retry.
func (m *Master) kill(f *Framework, call *scheduler.Call_Kill) {
	m.count(countKillTask)
	id, agent := call.GetTaskId().GetValue(), call.GetAgentId().GetValue()
	t := m.tasks.get(taskKey(f.ID, id))
	switch {
	case t == nil:
		m.reconcile(f, []*scheduler.Call_Reconcile_Task{{TaskId: call.GetTaskId(), AgentId: call.GetAgentId()}})
		return
	case agent != "" && agent != t.Agent:
		m.complain(slog.LevelWarn, f.Principal, "KILL that names the wrong agent dropped", slog.String("framework", f.ID),
			slog.String("task", id), slog.String("agent", agent))
		return
	case Terminal(t.State):
		return
	}
	m.tellKill(t, call.GetKillPolicy(), "")
}

// shutdownExecutor forwards a request to shut down an executor if its agent is connected. The link merges repeats, but
// made-up IDs could fill its queue.
func (m *Master) shutdownExecutor(f *Framework, call *scheduler.Call_Shutdown) {
	a := m.agents.get(call.GetAgentId().GetValue())
	executor := call.GetExecutorId().GetValue()
	if a == nil || !a.Connected || m.frameworkOn(a, f.ID) == nil || !m.hasExecutor(a.ID, f.ID, executor) {
		m.complain(slog.LevelWarn, f.Principal, "SHUTDOWN of an unknown executor dropped", slog.String("framework", f.ID),
			slog.String("agent", call.GetAgentId().GetValue()))
		return
	}
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{
		FrameworkId: f.ID, ExecutorId: executor,
	}}})
}

// message forwards data to an executor if its agent is connected and runs tasks of the framework.
func (m *Master) message(f *Framework, call *scheduler.Call_Message) {
	m.count(countFrameworkMessages)
	a := m.agents.get(call.GetAgentId().GetValue())
	if a == nil || !a.Connected || !m.runsOn(f.ID, a.ID) || m.frameworkOn(a, f.ID) == nil {
		m.count(countInvalidFrameworkMessages)
		return
	}
	m.count(countValidFrameworkMessages)
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{
		FrameworkId: f.ID, ExecutorId: call.GetExecutorId().GetValue(), Data: call.GetData(),
	}}})
}
