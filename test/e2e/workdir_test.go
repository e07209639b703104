//go:build linux

package e2e

import (
	"errors"
	"os"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Root can enter all folders of a volume, even if it gets the group for shared volumes.
func TestWorkingDirectoryOfRoot(t *testing.T) {
	t.Parallel()
	folder, registry := t.TempDir(), serveRegistry(t, nil)
	if err := errors.Join(os.MkdirAll(folder+"/db/data", 0o700), os.Chown(folder+"/db", 999, 999)); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Agent: "volume_gid = 54321"})
	f := cluster.Subscribe(t, c)
	name := push(t, registry+"/db", busybox(t, v1.Config{Env: []string{"PATH=/bin"}, WorkingDir: "/volume/db/data"}))
	f.Launch(cluster.Shell("db", "id -G | grep 54321 && touch started", inImage(name), cluster.User("root"), func(ti *mesos.TaskInfo) {
		ti.Container.Volumes = []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("/volume"), HostPath: &folder}}
		ti.Executor = &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("db")}, Command: ti.Command, Container: ti.Container}
		ti.Command, ti.Container = nil, nil
	}))
	last := f.AwaitStatus("db", "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if !cluster.Exists(folder + "/db/data/started") {
		t.Errorf("the executor hasn't run: %s", last.GetMessage())
	}
}

// A task can start in a volume that its user can't enter. But that mustn't be below a closed folder, because its owner can open it later.
func TestClosedWorkingDirectory(t *testing.T) {
	t.Parallel()
	folder, registry := t.TempDir(), serveRegistry(t, nil)
	err := errors.Join(os.Chmod(folder, 0o755), os.Mkdir(folder+"/closed", 0o700), os.Mkdir(folder+"/closed/open", 0o755),
		os.WriteFile(folder+"/closed/open/secret", []byte("hunter2"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	launch := func(id, dir, command string, more cluster.Change) {
		own := t.TempDir()
		if err := errors.Join(os.Chown(own, 65534, 65534), os.Chmod(own, 0)); err != nil {
			t.Fatal(err)
		}
		name := push(t, registry+"/"+id, busybox(t, v1.Config{Env: []string{"PATH=/bin"}, WorkingDir: dir}))
		f.Launch(cluster.Shell(id, command, inImage(name), cluster.User("nobody"), more, func(ti *mesos.TaskInfo) {
			ti.Container.Volumes = []*mesos.Volume{
				{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("/data"), HostPath: &folder},
				{Mode: mesos.Volume_RW.Enum(), ContainerPath: &dir, HostPath: &own},
			}
		}))
	}
	for kind, change := range map[string]cluster.Change{"plain": byRuntime(""), "mapped": userNamespace("true"), "runc": byRuntime("runc")} {
		launch(kind+"-read", "/data/closed/open/own", "chmod 700 /proc/self/cwd; cat ../secret", change)
		last := f.AwaitStatus(kind+"-read", "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if !strings.Contains(last.GetMessage()+f.SandboxFile(a, kind+"-read", "stderr"), "user can't enter") {
			t.Errorf("%s: %s %q, and the task prints %q", kind, last.GetState(), last.GetMessage(), f.SandboxFile(a, kind+"-read", "stdout"))
		}
		launch(kind+"-honest", "/data/own", "true", change)
		f.End(kind+"-honest", "STARTING RUNNING FINISHED")
	}
}

// Root enters an image's working directory. That must not lead the task through a volume's folder that its user can't enter.
func TestWorkingDirectoryInVolume(t *testing.T) {
	t.Parallel()
	folder, registry := t.TempDir(), serveRegistry(t, nil)
	err := errors.Join(os.Chmod(folder, 0o755), os.Mkdir(folder+"/closed", 0o700), os.Mkdir(folder+"/closed/open", 0o755),
		os.WriteFile(folder+"/closed/open/secret", []byte("hunter2"), 0o644), os.Mkdir(folder+"/shared", 0o770), os.Chown(folder+"/shared", 0, 65534),
		os.Chmod(folder+"/shared", 0o770), os.Mkdir(folder+"/shared/own", 0o755))
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	task := func(id, dir, command string, more cluster.Change) *mesos.TaskInfo {
		name := push(t, registry+"/"+id, busybox(t, v1.Config{Env: []string{"PATH=/bin"}, WorkingDir: dir}))
		return cluster.Shell(id, command, inImage(name), cluster.User("nobody"), more, func(ti *mesos.TaskInfo) {
			ti.Container.Volumes = []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("/data"), HostPath: &folder}}
		})
	}
	ended := func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) }
	for kind, change := range map[string]cluster.Change{"plain": byRuntime(""), "mapped": userNamespace("true"), "runc": byRuntime("runc")} {
		f.Launch(task(kind+"-read", "/data/closed/open", "cat secret", change))
		last := f.AwaitStatus(kind+"-read", "ends", ended)
		if !strings.Contains(last.GetMessage()+f.SandboxFile(a, kind+"-read", "stderr"), "user can't enter") {
			t.Errorf("%s: %s %q, and the task prints %q", kind, last.GetState(), last.GetMessage(), f.SandboxFile(a, kind+"-read", "stdout"))
		}
		f.Launch(task(kind+"-honest", "/data/shared/"+kind+"/new", `test "$PWD" = /data/shared/`+kind+"/new", change))
		f.End(kind+"-honest", "STARTING RUNNING FINISHED")
	}
	f.Launch(task("make", "/data/closed/new", "true", byRuntime("")))
	if f.AwaitStatus("make", "ends", ended); cluster.Exists(folder + "/closed/new") {
		t.Error("root has made a folder in the closed one")
	}

	f.Run(task("link", "/data/shared/own", "sleep 1000", byRuntime("")))
	mustSay(t, c.Mezzo("exec", "link", "--", "sh", "-c", "test $(pwd -P) = /data/shared/own && cd .. && rmdir own && ln -s ../closed/open own"), 0)
	mustSay(t, c.Mezzo("exec", "link", "--", "cat", "secret"), 1)
}
