//go:build linux

package network

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The leader vouches only for the principals whose tasks it has launched on the network, also after a failover.
func TestClusterNetworkLeaderVouchesForTasks(t *testing.T) { //nolint:paralleltest // it looks at all interfaces
	c, _ := withClusterNetwork(t, `range = "10.249.0.0/16"`, nil)
	on := joining(clusternet.Name)
	lasting := cluster.With(func(i *mesos.FrameworkInfo) { i.Checkpoint, i.FailoverTimeout = new(true), new(3600.0) })
	run := func(principal string, changes ...cluster.Change) {
		f := cluster.Subscribe(t, c, ofPrincipal(principal), lasting)
		f.Run(cluster.Shell("task", "sleep 1000", changes...))
		f.StepAside()
	}
	expect := func(want string) {
		t.Helper()
		var list []struct{ Name string }
		var d struct{ Data []byte }
		err := cluster.GetJSON(c.Address, "/documents", &list)
		for _, l := range list {
			if strings.HasPrefix(l.Name, "launched/") {
				err = cluster.GetJSON(c.Address, "/documents/cluster/"+l.Name, &d)
			}
		}
		if string(d.Data) != want {
			t.Errorf("the leader vouches for %s, want %s: %v", d.Data, want, err)
		}
	}
	run("plain")
	f, pod := cluster.Subscribe(t, c, ofPrincipal("pods"), lasting), cluster.DefaultExecutor("pod")
	pod.Container = cluster.Shell("", "", on).Container
	f.LaunchGroup(pod, cluster.Shell("nested", "sleep 1000"))
	f.Await("nested", mesos.TaskState_TASK_RUNNING)
	f.StepAside()
	expect(`{"containers":["pods"],"front_doors":null}`)

	c.Master.Kill()
	c.Master.Start()
	c.Wait()
	run("doors", on, withNetworkLabel(clusternet.FrontDoorLabel, "8099:80"))
	expect(`{"containers":["pods"],"front_doors":["doors"]}`)
}
