//go:build linux

package e2e

import (
	"path/filepath"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Once an executor has lost a volume, a nested container that had mounted it can't pass on the next volume with the same role and ID.
func TestNestedContainerGetsNoLostVolume(t *testing.T) {
	t.Parallel()
	const parents = `"container":{"type":"MESOS","volumes":[{"mode":"RW","container_path":"data",` +
		`"source":{"type":"SANDBOX_PATH","sandbox_path":{"type":"PARENT","path":"data"}}}]}`
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers})
	f, v, e := storing(t, c), dbVolume("data", 10), cluster.CustomExecutor("custom", filepath.Join(cluster.Suite.Bin, "executor"))
	f.MustOperate(f.OfferWith(), cluster.Reserve(cluster.Disk(10, dbRole)), cluster.Create(v), cluster.Launch(
		cluster.Shell("has", "exec sleep 1000", cluster.Using(v), cluster.In(e)),
		cluster.Shell("stays", "exec sleep 1000", cluster.In(e), cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 256)))))
	f.Await("has", mesos.TaskState_TASK_RUNNING)
	f.Await("stays", mesos.TaskState_TASK_RUNNING)
	api, child := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}, f.ContainerOf("stays")+".child"
	api.Must(launchCall(child, "exec sleep 1000", parents), 200, "")
	api.Must(launchCall(child+".before", "exec sleep 1000", parents), 200, "")

	f.Kill("has", 0)
	f.MustOperate(f.OfferWith(v), cluster.Destroy(v), cluster.Create(v))
	onVolume(f, v, "touch data/secret")
	for _, parent := range []string{child, child + ".before"} {
		api.Must(launchCall(parent+".after", "true", parents), 400, "no longer has the volume")
	}
}
