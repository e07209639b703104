//go:build linux

package e2e

import (
	"path/filepath"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// parentsData mounts the parent's "data" folder in a nested container.
const parentsData = `"container":{"type":"MESOS","volumes":[{"mode":"RW","container_path":"data",` +
	`"source":{"type":"SANDBOX_PATH","sandbox_path":{"type":"PARENT","path":"data"}}}]}`

// Once an executor has lost a volume, a nested container that had mounted it can't pass on the next volume with the same role and ID.
func TestNestedContainerGetsNoLostVolume(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers})
	f, v, e := storing(t, c), dbVolume("data", 10), cluster.CustomExecutor("custom", filepath.Join(cluster.Suite.Bin, "executor"))
	f.MustOperate(f.OfferWith(), cluster.Reserve(cluster.Disk(10, dbRole)), cluster.Create(v), cluster.Launch(
		cluster.Shell("has", "exec sleep 1000", cluster.Using(v), cluster.In(e)),
		cluster.Shell("stays", "exec sleep 1000", cluster.In(e), cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 256)))))
	f.Await("has", mesos.TaskState_TASK_RUNNING)
	f.Await("stays", mesos.TaskState_TASK_RUNNING)
	api, child := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}, f.ContainerOf("stays")+".child"
	api.Must(launchCall(child, "exec sleep 1000", parentsData), 200, "")
	api.Must(launchCall(child+".before", "exec sleep 1000", parentsData), 200, "")

	f.Kill("has", 0)
	f.MustOperate(f.OfferWith(v), cluster.Destroy(v), cluster.Create(v))
	onVolume(f, v, "touch data/secret")
	for _, parent := range []string{child, child + ".before"} {
		api.Must(launchCall(parent+".after", "true", parentsData), 400, "no longer has the volume")
	}
}

// The agent doesn't resize an executor that is shutting down, or one that uses too much memory. Its nested containers still can't get the next
// volume with the same role and ID.
func TestNestedContainerGetsNoVolumeBeforeResize(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers, Agent: `executor_shutdown_grace_period = "10m"`})
	f, v := storing(t, c), dbVolume("data", 10)
	p := f.Puppet(c.Agents[0], "stays")
	running := p.Run()
	pid := int(running.GetContainerStatus().GetExecutorPid())
	if pid == 0 {
		t.Fatalf("the status has no process ID: %v", running)
	}
	defer syscall.Kill(pid, syscall.SIGKILL) //nolint:errcheck // the agent would wait for the grace period, and the test would fail
	f.MustOperate(f.OfferWith(), cluster.Reserve(cluster.Disk(10, dbRole)), cluster.Create(v),
		cluster.Launch(cluster.Shell("has", "", cluster.Using(v), cluster.In(p.Info))))
	p.Await(executorv1.Event_LAUNCH)
	api, executor := cluster.AgentAPI{T: t, Address: c.Agents[0].Address}, f.ContainerOf("stays")
	api.Must(launchCall(executor+".before", "true", parentsData), 200, "")

	f.ShutDown(running)
	p.Await(executorv1.Event_SHUTDOWN)
	p.Update(cluster.Status("has", mesos.TaskState_TASK_FINISHED))
	f.MustOperate(f.OfferWith(v), cluster.Destroy(v), cluster.Create(v))
	onVolume(f, v, "touch data/secret")
	api.Must(launchCall(executor+".after", "true", parentsData), 400, "no longer has the volume")
}
