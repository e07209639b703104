package scheduler

import (
	"cmp"
	"encoding/json"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// ChoicesPath is the URL path that Endpoint.Choices serves.
const ChoicesPath = "/auth/choices"

// largestIntent limits the size of a decoded Choices request, in bytes. The limit is small because Choices sends the
// task to the authorizer once for each user that it tries.
const largestIntent = 256 << 10

// Choices responds with the roles and users that the caller may use; see auth.Control.Choices. The body is a scheduler call whose
// `subscribe` field holds the framework. Its `accept` field may hold a LAUNCH with a task. Nothing is subscribed or launched.
func (e *Endpoint) Choices(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	call := &scheduler.Call{}
	size, done, err := e.Calls.ReadSized(r, who, call)
	if err != nil {
		return err
	}
	defer done()
	if size > largestIntent {
		return endpoint.Errorf(http.StatusRequestEntityTooLarge, "The framework and its task can have %d KiB", largestIntent>>10)
	}
	disown(who, call)
	f, task := auth.FrameworkOf(call.GetSubscribe().GetFrameworkInfo()), &mesos.TaskInfo{}
	if len(f.Roles) != 1 {
		return endpoint.BadRequest("Expecting a framework with one role in 'subscribe'")
	}
	f.Principal = cmp.Or(f.Principal, who.Name)
	if all := call.GetAccept().GetOperations(); len(all) > 0 && len(all[0].GetLaunch().GetTaskInfos()) > 0 {
		task = all[0].GetLaunch().GetTaskInfos()[0]
	}
	system := resource.Attribute{Name: "os", Kind: resource.AttributeText, Text: cmp.Or(r.URL.Query().Get("os"), "linux")}
	roles, users, err := e.Control.Choices(r.Context(), who, auth.Task{
		ID: task.GetTaskId().GetValue(), Role: f.Roles[0], Framework: f, AgentAttributes: []resource.Attribute{system},
		Info: func() *mesos.TaskInfo { return task },
	})
	answer := map[string]any{"roles": append([]string{}, roles...), "users": append([]string{}, users...)}
	if err == nil && r.URL.Query().Get("reserve") == "true" {
		answer["cannot_reserve"], err = e.Control.CannotReserve(r.Context(), who, f)
	}
	if err != nil {
		return endpoint.AccessError(err)
	}
	w.Header().Set("Content-Type", endpoint.TypeJSON)
	return json.NewEncoder(w).Encode(answer)
}
