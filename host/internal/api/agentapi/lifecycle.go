package agentapi

import (
	"errors"
	"net/http"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	v1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// containerCalls returns the calls about one container. Each needs the field with its own name.
func (e *Endpoints) containerCalls() []call {
	calls := []call{
		{kind: v1.Call_LAUNCH_CONTAINER, class: admit.Changes, write: e.launchContainer},
		{kind: v1.Call_LAUNCH_NESTED_CONTAINER, class: admit.Changes, write: e.launchContainer},
		{kind: v1.Call_WAIT_CONTAINER, class: admit.Streams, fill: e.waitContainer},
		{kind: v1.Call_WAIT_NESTED_CONTAINER, class: admit.Streams, fill: e.waitNestedContainer},
		{kind: v1.Call_KILL_CONTAINER, class: admit.Changes, write: e.killContainer},
		{kind: v1.Call_KILL_NESTED_CONTAINER, class: admit.Changes, write: e.killContainer},
		{kind: v1.Call_REMOVE_CONTAINER, class: admit.Changes, write: e.removeContainer},
		{kind: v1.Call_REMOVE_NESTED_CONTAINER, class: admit.Changes, write: e.removeContainer},
		{kind: v1.Call_LAUNCH_NESTED_CONTAINER_SESSION, class: admit.Streams, write: e.launchSession, streamsResponse: true},
		{kind: v1.Call_ATTACH_CONTAINER_OUTPUT, class: admit.Streams, write: e.attachOutput, streamsResponse: true},
		{kind: v1.Call_ATTACH_CONTAINER_INPUT, class: admit.Streams, consume: e.attachInput},
	}
	for i, c := range calls {
		calls[i].needs, calls[i].executors = endpoint.Name(strings.ToLower(c.kind.String())), true
	}
	return calls
}

// interrupted is the response to a call that was waiting when the agent stopped, or when its credentials expired.
func interrupted() error {
	return endpoint.Unavailable(auth.RetryAfter, "The call was interrupted; try again")
}

func (e *Endpoints) waitContainer(r *http.Request, who auth.Principal, call *v1.Call, into *v1.Response) (err error) {
	into.WaitContainer, err = e.wait(r, who, call, call.GetWaitContainer().GetContainerId())
	return err
}

func (e *Endpoints) waitNestedContainer(r *http.Request, who auth.Principal, call *v1.Call, into *v1.Response) error {
	end, err := e.wait(r, who, call, call.GetWaitNestedContainer().GetContainerId()) //nolint:staticcheck // clients use it
	if err != nil {
		return err
	}
	into.WaitNestedContainer = &v1.Response_WaitNestedContainer{
		ExitStatus: end.ExitStatus, State: end.State, Reason: end.Reason, Limitation: end.Limitation, Message: end.Message,
	}
	return nil
}

func (e *Endpoints) wait(r *http.Request, who auth.Principal, call *v1.Call, id *mesos.ContainerID) (*v1.Response_WaitContainer, error) {
	t, err := e.permitted(r, who, call, id, authorizer.WaitNestedContainer, authorizer.WaitStandaloneContainer)
	if err != nil {
		return nil, err
	}
	life, err := e.life(t)
	if err != nil {
		return nil, err
	}
	admit.From(r.Context()).Pause()
	select {
	case <-life.Ended():
		return endMessage(life.End()), nil
	case <-r.Context().Done():
		return nil, interrupted()
	}
}

func endMessage(end *adhoc.End) *v1.Response_WaitContainer {
	m := &v1.Response_WaitContainer{}
	if end.WaitStatus != nil {
		m.ExitStatus = new(containerizer.ReportedStatus(*end.WaitStatus))
	}
	switch {
	case end.Limitation != nil:
		s := agent.LimitationStatus(*end.Limitation)
		m.State, m.Reason, m.Limitation, m.Message = s.State, s.Reason, s.Limitation, s.Message
	case end.Failure != "":
		m.State, m.Reason, m.Message = mesos.TaskState_TASK_FAILED.Enum(), mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED.Enum(), &end.Failure
	}
	return m
}

// killContainer answers KILL_CONTAINER and KILL_NESTED_CONTAINER.
func (e *Endpoints) killContainer(_ http.ResponseWriter, r *http.Request, who auth.Principal, call *v1.Call, _ endpoint.Media) error {
	const lastSignal = 64
	asked := call.GetKillContainer()
	if old := call.GetKillNestedContainer(); call.GetType() == v1.Call_KILL_NESTED_CONTAINER { //nolint:staticcheck // clients use it
		asked = &v1.Call_KillContainer{ContainerId: old.GetContainerId(), Signal: old.Signal}
	}
	signal := syscall.SIGKILL
	if asked.Signal != nil {
		signal = syscall.Signal(asked.GetSignal())
	}
	if signal < 1 || signal > lastSignal {
		return endpoint.Invalid(call, "The signal must be between 1 and %d, not %d", lastSignal, asked.GetSignal())
	}
	t, err := e.permitted(r, who, call, asked.GetContainerId(), authorizer.KillNestedContainer, authorizer.KillStandaloneContainer)
	if err != nil {
		return err
	}
	if err = e.Agent.Launched().Kill(r.Context(), t.id, signal); errors.Is(err, containerizer.ErrUnknownContainer) {
		return notFound(t.name)
	}
	return err
}

// removeContainer answers REMOVE_CONTAINER and REMOVE_NESTED_CONTAINER. A container that doesn't exist is no error, so that
// clients can repeat the call.
func (e *Endpoints) removeContainer(_ http.ResponseWriter, r *http.Request, who auth.Principal, call *v1.Call, _ endpoint.Media) error {
	id := call.GetRemoveContainer().GetContainerId()
	if call.GetType() == v1.Call_REMOVE_NESTED_CONTAINER {
		id = call.GetRemoveNestedContainer().GetContainerId() //nolint:staticcheck // clients use it
	}
	t, err := e.permitted(r, who, call, id, authorizer.RemoveNestedContainer, authorizer.RemoveStandaloneContainer)
	var refused *endpoint.Error
	switch {
	case errors.As(err, &refused) && refused.Status == http.StatusNotFound:
		return nil
	case err != nil:
		return err
	case t.launched == nil:
		return endpoint.BadRequest("Container %s belongs to a task or an executor; the agent removes it after gc_delay", t.name)
	}
	if err = e.Agent.Launched().Remove(r.Context(), t.launched); errors.Is(err, adhoc.ErrRunning) {
		return endpoint.Errorf(http.StatusConflict, "Container %s has not terminated yet", t.name)
	}
	return err
}
