//go:build linux

package e2e

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task's status can list the image's VOLUME paths that have no mount. The task can also ask to fail if there are any.
func TestUncoveredVolumesOfImage(t *testing.T) {
	t.Parallel()
	const label = "mezzo.image_volumes"
	declared := map[string]struct{}{"/db/data/": {}, "/host": {}, "/host/below": {}, "/logs": {}}
	image := inImage(push(t, serveRegistry(t, nil)+"/app", busybox(t, v1.Config{Volumes: declared})))
	mounts := func(named ...string) cluster.Change {
		return func(task *mesos.TaskInfo) {
			all := []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("/host"), HostPath: new("in-sandbox")}}
			for _, path := range named {
				v := cluster.Shell("", "", withLocalVolume(task.GetTaskId().GetValue()+path, "8MiB")).GetContainer().GetVolumes()[0]
				v.ContainerPath = &path
				all = append(all, v)
			}
			task.Container.Volumes = all
		}
	}
	expect := func(s *mesos.TaskStatus, want string) {
		t.Helper()
		got := ""
		for _, l := range s.GetLabels().GetLabels() {
			if l.GetKey() == label {
				got = l.GetValue()
			}
		}
		if got != want {
			t.Errorf("got %v, want the label %s", s, want)
		}
	}
	const line, running, failed = "exec sleep 1000", mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_FAILED
	refuse := withTaskLabel(label, "refuse")
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }})
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("silent", line, image), cluster.Shell("told", line, image, mounts("/db"), withTaskLabel(label, "tell")),
		cluster.Shell("refused", line, image, mounts("/db"), refuse), cluster.Shell("covered", line, image, mounts("/db", "/host/below", "/logs"), refuse))
	f.LaunchGroup(cluster.DefaultExecutor("group"), cluster.Shell("in-group", line, image, mounts("/db"), refuse))
	expect(f.Await("silent", running), "")
	expect(f.Await("covered", running), "")
	expect(f.Await("told", running), `["/host/below","/logs"]`)
	expect(f.Await("refused", failed), `["/host/below","/logs"]`)
	expect(f.Await("in-group", failed), `["/host/below","/logs"]`)

	f = cluster.Subscribe(t, cluster.Start(t, cluster.Site{}))
	f.Launch(cluster.Shell("no-driver", line, image, mounts(), refuse))
	expect(f.Await("no-driver", running), `["/db/data","/host/below","/logs"]`)
}
