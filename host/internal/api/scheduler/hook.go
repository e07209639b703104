package scheduler

import (
	"cmp"
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Decorator lets the site's hooks change a task. ofGroup is the executor of the task's group, or nil. It waits for hooks that are down until ctx ends.
type Decorator func(ctx context.Context, r hook.DecorateTaskRequest, t *mesos.TaskInfo, ofGroup *mesos.ExecutorInfo) error

// Limits on what hooks do for one ACCEPT. The framework's other calls wait meanwhile.
const (
	maxDecorating = 5 * time.Second
	maxDecorated  = 10_000
)

// decorate lets the hooks change the tasks of an ACCEPT, and returns those that they refuse. If a hook stays down, the call fails,
// and the framework keeps its offers.
func (e *Endpoint) decorate(ctx context.Context, c caller, offer *master.Offer, call *scheduler.Call) (denied []master.Denial, err error) {
	if e.Decorate == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxDecorating)
	defer cancel()
	whose := hook.DecorateTaskRequest{Framework: c.framework, Principal: c.principal, Role: offer.Role, Agent: offer.Agent}
	count := 0
	for op, operation := range call.GetAccept().GetOperations() {
		tasks := operation.GetLaunch().GetTaskInfos()
		if operation.GetType() == mesos.Offer_Operation_LAUNCH_GROUP {
			tasks = operation.GetLaunchGroup().GetTaskGroup().GetTasks()
		}
		if count += len(tasks); count > maxDecorated {
			denied = append(denied, master.Denial{Operation: op, Task: master.WholeCall, Reason: "The call has too many tasks for the hooks"})
			continue
		}
		for i, t := range tasks {
			err := e.Decorate(ctx, whose, t, operation.GetLaunchGroup().GetExecutor())
			if err != nil && !sdk.CodeOf(err).Final() {
				return nil, endpoint.Unavailable(time.Second, "%v", err)
			}
			if err = cmp.Or(err, checkSize(call, "the task", t, linkv1.MaxPart)); err != nil {
				denied = append(denied, master.Denial{Operation: op, Task: i, Reason: withReason("Task refused", err.Error())})
			}
		}
	}
	return denied, nil
}
