//go:build linux

package hostile

import (
	"net/http"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// For each call through the master, the agent asks the master about the container. The question has all labels of the task.
func TestQuestionsAboutLargeTasks(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	f.Run(cluster.Shell("large", "exec sleep 1000", func(task *mesos.TaskInfo) {
		task.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("a"), Value: new(strings.Repeat("<", 4_100_000))}}}
	}))
	f.StepAside()
	api := cluster.AgentAPI{T: t, Address: c.Address + "/agents/" + b.status.GetAgentId().GetValue(), Header: mallory.Header()}
	call := cluster.ContainerCall("WAIT_CONTAINER", f.ContainerOf("large"))
	b.endures(func() {
		if r, err := api.Try(call); r.Status != http.StatusServiceUnavailable {
			t.Errorf("got %d %.200s, %v", r.Status, r.Body, err)
		}
	})
}
