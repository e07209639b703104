package framework

import (
	"cmp"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Send makes any call but SUBSCRIBE, and sets its framework ID. What SUPPRESS, REVIVE and UPDATE_FRAMEWORK change also holds
// for later subscriptions.
func (f *Framework) Send(call *scheduler.Call) {
	switch {
	case call.Acknowledge != nil, call.AcknowledgeOperationStatus != nil:
		f.acks.push(call)
	case f.tracker != nil:
		f.tracker.send(call)
	default:
		f.calls.push(call)
	}
}

// Unsent returns how many calls the master hasn't taken yet, and how many tasks they launch. Acknowledgements don't count. Offers keep coming
// while calls wait, for example because the principal is at its limits. So use it to keep waiting calls from filling your memory.
func (f *Framework) Unsent() (calls, tasks int) {
	f.calls.each(func(call *scheduler.Call) {
		calls++
		for _, op := range call.GetAccept().GetOperations() {
			tasks += len(tasksOf(op))
		}
	})
	return calls, tasks
}

// Accept applies operations to offers of one agent. Without operations, it declines offers of any agents. What isn't used won't
// be offered again for the time of refuse, or until Revive.
func (f *Framework) Accept(offers []*mesos.OfferID, refuse time.Duration, ops ...*mesos.Offer_Operation) {
	filters := &mesos.Filters{RefuseSeconds: new(refuse.Seconds())}
	if len(ops) == 0 {
		f.Send(&scheduler.Call{Type: scheduler.Call_DECLINE.Enum(), Decline: &scheduler.Call_Decline{OfferIds: offers, Filters: filters}})
		return
	}
	f.Send(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: &scheduler.Call_Accept{OfferIds: offers, Operations: ops, Filters: filters}})
}

// Kill kills a task. The call is repeated until the task has ended. The agent's ID may be empty.
func (f *Framework) Kill(task, agent string) {
	f.Send(&scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: &mesos.TaskID{Value: &task}, AgentId: agentID(agent)}})
}

// Track asks for an update about a task until the master sends one. Call it for the tasks that an earlier scheduler has launched.
// The agent's ID may be empty; if it isn't, updates from other agents are ignored. Track does nothing with ExplicitReconciliation.
func (f *Framework) Track(task, agent string) {
	if t := f.tracker; t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		x := t.doubt(key{id: task}, agentID(agent), 0)
		x.unreachable, x.home = false, cmp.Or(agent, x.home)
	}
}

func agentID(id string) *mesos.AgentID {
	if id == "" {
		return nil
	}
	return &mesos.AgentID{Value: &id}
}

// Acknowledge lets the agent send the task's next update. It ignores updates that need no acknowledgement.
func (f *Framework) Acknowledge(s *mesos.TaskStatus) {
	if len(s.GetUuid()) > 0 {
		f.Send(&scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE.Enum(), Acknowledge: &scheduler.Call_Acknowledge{
			AgentId: s.AgentId, TaskId: s.TaskId, Uuid: s.Uuid,
		}})
	}
}

// AcknowledgeOperation is Acknowledge for an operation.
func (f *Framework) AcknowledgeOperation(s *mesos.OperationStatus) {
	if s.GetUuid() != nil {
		f.Send(&scheduler.Call{
			Type: scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS.Enum(),
			AcknowledgeOperationStatus: &scheduler.Call_AcknowledgeOperationStatus{
				AgentId: s.AgentId, ResourceProviderId: s.ResourceProviderId, OperationId: s.OperationId, Uuid: s.Uuid.GetValue(),
			},
		})
	}
}

// Suppress stops offers for some roles, or for all if none is given. Call it when there is nothing to launch.
func (f *Framework) Suppress(roles ...string) {
	f.Send(&scheduler.Call{Type: scheduler.Call_SUPPRESS.Enum(), Suppress: &scheduler.Call_Suppress{Roles: roles}})
}

// Revive undoes Suppress, and has what was declined offered again.
func (f *Framework) Revive(roles ...string) {
	f.Send(&scheduler.Call{Type: scheduler.Call_REVIVE.Enum(), Revive: &scheduler.Call_Revive{Roles: roles}})
}

// Teardown removes the framework and kills its tasks. Run returns when the master has the call.
func (f *Framework) Teardown() { f.Send(&scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()}) }
