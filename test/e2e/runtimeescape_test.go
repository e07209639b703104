//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// ownPath mounts a path of the task's own sandbox.
func ownPath(path, at string) cluster.Change {
	return merged(&mesos.ContainerInfo{Volumes: []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), ContainerPath: &at, Source: &mesos.Volume_Source{
		Type: mesos.Volume_Source_SANDBOX_PATH.Enum(), SandboxPath: &mesos.Volume_Source_SandboxPath{Type: mesos.Volume_Source_SandboxPath_SELF.Enum(), Path: &path},
	}}}})
}

// ending launches a task and returns its last status.
func ending(f *cluster.Framework, task *mesos.TaskInfo) *mesos.TaskStatus {
	f.Launch(task)
	return f.AwaitStatus(task.GetTaskId().GetValue(), "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
}

// Neither an image nor a volume can lead a runtime to the machine's files, or replace the container's first process.
func TestRuntimesFollowNoLinks(t *testing.T) {
	t.Parallel()
	registry, machine := serveRegistry(t, nil), t.TempDir()
	linked := func(image, name, to string) cluster.Change {
		return inImage(push(t, registry+"/"+image+":1", busybox(t, v1.Config{}, file{name: name, content: to, mode: -1})))
	}
	usual := linked("usual", "top", "/")
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return withRuntimes(t, nil)(c) + withVolumes(c) }})
	f := cluster.Subscribe(t, c)
	for id, one := range map[string]struct {
		changes []cluster.Change
		want    string
	}{
		"dev-link":   {[]cluster.Change{linked("dev", "dev", machine)}, "mount /dev: it must be a folder"},
		"first-link": {[]cluster.Change{linked("first", ".mezzo-first", "/bin/busybox")}, "can't be a link"},
		"first":      {[]cluster.Change{usual, ownPath("stdout", "/.mezzo-first")}, "no volume can cover it"},
		"top":        {[]cluster.Change{usual, ownPath("x", "/top")}, "no volume can cover it"},
		"proc":       {[]cluster.Change{usual, ownPath("stdout", "/proc/self/root/.mezzo-first")}, "nothing can be mounted in /proc"},
		"dev":        {[]cluster.Change{usual, ownPath("x", "/dev")}, "no volume can be above /dev/null"},
		"sys":        {[]cluster.Change{usual, ownPath("x", "/sys")}, "no volume can be above /sys/firmware"},
		"nested":     {[]cluster.Change{usual, ownPath("x", "/dev/x"), ownPath("y", "/dev/x/y")}, "no volume can be above /dev/x/y"},
		"sys-link":   {[]cluster.Change{usual, ownPath("x", "/sys/class/net/lo"), ownPath("y", "/sys/devices/virtual/net/lo/y")}, "can't lead through a link"},
		"null":       {[]cluster.Change{usual, ownPath("stdout", "/dev/null")}, "no volume can replace it"},
		"zero-byte":  {[]cluster.Change{usual, volume("tmpfs", "v", "/dev/..\x00", mesos.Volume_RW)}, "has a zero byte"},
		"passwd":     {[]cluster.Change{linked("passwd", "etc/passwd", "/proc/version")}, "/etc/passwd can't lead to /proc"},
		"honest":     {[]cluster.Change{usual, ownPath("x", "/dev/shm"), ownPath("y", "/dev/y"), ownPath("z", "/sys/class/net")}, "exited with status 0"},
	} {
		if s := ending(f, cluster.Shell(id, "exit 0", append(one.changes, byRuntime("runc"), cluster.User("nobody"))...)); !strings.Contains(s.GetMessage(), one.want) {
			t.Errorf("%s ends with %q, want %q", id, s.GetMessage(), one.want)
		}
	}
	if made, err := os.ReadDir(machine); err != nil || len(made) > 0 {
		t.Errorf("the runtime has made %v on the machine, %v", made, err)
	}
}

// machinePath mounts a path of the machine for reading and writing.
func machinePath(path, at string) cluster.Change {
	return merged(&mesos.ContainerInfo{Volumes: []*mesos.Volume{{Mode: mesos.Volume_RW.Enum(), HostPath: &path, ContainerPath: &at}}})
}

// A folder that the machine has mounted read-only stays read-only, even if the runtime makes the mount.
func TestRuntimesKeepMountFlags(t *testing.T) {
	t.Parallel()
	image, shared := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{})), t.TempDir()
	if err := syscall.Mount("shared", shared, "tmpfs", 0, "size=4k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(shared, syscall.MNT_DETACH) })
	if err := syscall.Mount("", shared, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY|syscall.MS_NOEXEC|unix.MS_NOSYMFOLLOW, ""); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	for runtime, more := range map[string]string{"runc": "relatime,nosymfollow,", "crun": ""} {
		s := ending(f, cluster.Shell(runtime, "grep /dev/shared /proc/mounts", inImage(image), machinePath(shared, "/dev/shared"), byRuntime(runtime), cluster.User("nobody")))
		if got := f.SandboxFile(c.Agents[0], runtime, "stdout"); !strings.Contains(got, " ro,nosuid,nodev,noexec,"+more) {
			t.Errorf("%s: the task has the mount %q, and ends with %q", runtime, got, s.GetMessage())
		}
	}
}

// A runtime opens /etc/passwd as root. Without an image, a link there could lead it to any file of the machine.
func TestRuntimesOpenNoFilesForTasks(t *testing.T) {
	t.Parallel()
	secret, own := cluster.Write(t, t.TempDir(), "secret", ""), t.TempDir()
	watcher, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(watcher)
	_, err = syscall.InotifyAddWatch(watcher, secret, syscall.IN_OPEN)
	if err := errors.Join(err, os.Symlink(secret, own+"/passwd"), os.Symlink("/etc", own+"/link")); err != nil {
		t.Fatal(err)
	}
	f := cluster.Subscribe(t, cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)}))
	for runtime, at := range map[string]string{"runc": "/etc", "crun": own + "/link"} {
		s := ending(f, cluster.Shell(runtime, "exit 0", machinePath(own, at), byRuntime(runtime), cluster.User("nobody")))
		if n, _ := syscall.Read(watcher, make([]byte, 4096)); n > 0 {
			t.Errorf("%s has opened the file", runtime)
		}
		if !strings.Contains(s.GetMessage(), "/etc/passwd can't be inside a volume") {
			t.Errorf("with %s, the task ends with %q", runtime, s.GetMessage())
		}
	}
}

// A task can't join one of the machine's groups by listing it in /etc/group with the task's own group ID as its name.
func TestRuntimesAddNoGroups(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/app:1", busybox(t, v1.Config{}, file{name: "etc/group", content: "65534:x:4242:\n", mode: 0o644}))
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	for _, runtime := range []string{"runc", "crun"} {
		s := ending(f, cluster.Shell(runtime, "/bin/id -G", inImage(image), byRuntime(runtime), cluster.User("nobody")))
		groups, complaints := f.SandboxFile(c.Agents[0], runtime, "stdout"), f.SandboxFile(c.Agents[0], runtime, "stderr")
		if groups != "65534\n" && !strings.Contains(complaints, "the runtime has added the group 4242") {
			t.Errorf("%s: the task has the groups %q, and ends with %q and %q", runtime, groups, s.GetMessage(), complaints)
		}
	}
}

// A runtime reads the container's lists of users and groups into memory. That counts toward the task's limit.
func TestRuntimesReadWithinLimits(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	for size, want := range map[int64]mesos.TaskState{0: mesos.TaskState_TASK_FINISHED, 128 << 20: mesos.TaskState_TASK_FAILED} {
		zeros := filepath.Join(t.TempDir(), "zeros")
		if err := errors.Join(os.WriteFile(zeros, nil, 0o644), os.Truncate(zeros, size)); err != nil {
			t.Fatal(err)
		}
		for runtime, list := range map[string]string{"runc": "/etc/group", "crun": "/etc/passwd"} {
			id := fmt.Sprint(runtime, size)
			covered := merged(&mesos.ContainerInfo{Volumes: []*mesos.Volume{{Mode: mesos.Volume_RO.Enum(), HostPath: &zeros, ContainerPath: &list}}})
			s := ending(f, cluster.Shell(id, "exit 0", covered, byRuntime(runtime)))
			if s.GetState() != want {
				t.Errorf("with %s and %d bytes in %s, a task with 32 MB ends with %v: %s", runtime, size, list, s.GetState(), s.GetMessage())
			}
		}
	}
}

// A task can't take the port of an agent that is down, even if all of the agent's containers use other runtimes.
func TestRuntimesHoldTheAgentsPort(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Program("stays", []string{"/bin/sleep", "100000"}, byRuntime("crun")))
	f.Await("stays", mesos.TaskState_TASK_RUNNING)
	a.Kill()
	take := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", `import socket, sys
host, port = sys.argv[1].rsplit(":", 1)
socket.create_server((host, int(port)))`, a.Address)
	take.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	if out, err := take.CombinedOutput(); !strings.Contains(string(out), "Address already in use") {
		t.Errorf("another user can take the port: %s, %v", out, err)
	}
	c.Restart(a)
	f.Kill("stays", -1)
	f.Await("stays", mesos.TaskState_TASK_KILLED)
}

// A task's rlimits apply to its command, but not to the runtime, which works as root.
func TestRuntimesDontGetRlimits(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	f := cluster.Subscribe(t, c)
	limits := merged(&mesos.ContainerInfo{RlimitInfo: &mesos.RLimitInfo{Rlimits: []*mesos.RLimitInfo_RLimit{
		{Type: mesos.RLimitInfo_RLimit_RLMT_FSIZE.Enum(), Soft: new(uint64(100)), Hard: new(uint64(200))},
		{Type: mesos.RLimitInfo_RLimit_RLMT_NOFILE.Enum(), Soft: new(uint64(12)), Hard: new(uint64(13))},
	}}})
	const line = `exec perl -lane 'print "@F[3, 4]" if /Max (file size|open files)/' /proc/self/limits`
	for _, runtime := range []string{"", "runc", "crun"} {
		id := "task-" + runtime
		s := ending(f, cluster.Shell(id, line, limits, byRuntime(runtime), cluster.User("nobody")))
		if got := f.SandboxFile(c.Agents[0], id, "stdout"); got != "100 200\n12 13\n" {
			t.Errorf("%s has the limits %q, and ends with %q", id, got, s.GetMessage())
		}
	}
}
