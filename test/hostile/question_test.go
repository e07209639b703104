//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// For each call through the master, the agent asks the master about the container. The question has all labels of the task.
func TestQuestionsAboutLargeTasks(t *testing.T) {
	t.Setenv("GOMAXPROCS", "16") // with more CPUs, the agent authorizes more calls at a time
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	for i := range 5 {
		f.Run(cluster.Shell(fmt.Sprint(i), "exec sleep 1000", func(task *mesos.TaskInfo) {
			task.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new("a"), Value: new(strings.Repeat("<", 4_100_000))}}}
		}))
	}
	f.StepAside()
	api := cluster.AgentAPI{T: t, Address: c.Address + "/agents/" + b.status.GetAgentId().GetValue(), Header: mallory.Header()}
	call := cluster.ContainerCall("WAIT_CONTAINER", f.ContainerOf("0"))
	b.endures(func() {
		var calling sync.WaitGroup
		for range 32 {
			calling.Go(func() {
				if r, err := api.Try(call); r.Status != http.StatusServiceUnavailable {
					t.Errorf("got %d %.200s, %v", r.Status, r.Body, err)
				}
			})
		}
		calling.Wait()
	})
}
