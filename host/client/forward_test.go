package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An old daemon responds to a forwarding request with 404, as it does for any unknown path. A missing container also
// gets a 404, so the client must tell the two apart by their text.
func TestForwardTellsOldDaemons(t *testing.T) {
	t.Parallel()
	for text, old := range map[string]bool{"404 Not Found.": true, "Container c cannot be found": false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, text, http.StatusNotFound) }))
		t.Cleanup(server.Close)
		masters, err := leader.New(leader.Config{Masters: []string{server.URL}})
		if err != nil {
			t.Fatal(err)
		}
		box, err := (&client.Client{Client: masters}).Container(&mesos.Task{
			AgentId: &mesos.AgentID{Value: new("a")}, State: mesos.TaskState_TASK_RUNNING.Enum(),
			Statuses: []*mesos.TaskStatus{{ContainerStatus: &mesos.ContainerStatus{ContainerId: &mesos.ContainerID{Value: new("c")}}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := box.MayConnect(t.Context(), 80); err == nil || errors.Is(err, client.ErrCantForward) != old {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
