//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// contained sets a task's ContainerInfo.
func contained(info *mesos.ContainerInfo) cluster.Change {
	return func(t *mesos.TaskInfo) {
		info.Type = mesos.ContainerInfo_MESOS.Enum()
		t.Container = info
	}
}

// A task gets the rights that it asks for, if the site allows them.
func TestLinuxInfo(t *testing.T) {
	t.Parallel()
	profiles := t.TempDir()
	profile := `{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"name": "mkdir", "action": "SCMP_ACT_ERRNO", "errnoRet": 28}]}`
	if err := os.WriteFile(filepath.Join(profiles, "no-mkdir.json"), []byte(profile), 0o644); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, profiles, "broken.json", profile[:40])
	c := cluster.Start(t, cluster.Site{Agent: `
  bounding_capabilities      = ["KILL", "NET_RAW"]
  seccomp_config_dir         = "` + profiles + `"
  no_new_privs               = true
  default_container_shm_size = "1MiB"`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	raw := &mesos.CapabilityInfo{Capabilities: []mesos.CapabilityInfo_Capability{mesos.CapabilityInfo_NET_RAW}}
	f.Run(cluster.Shell("rights", "grep -E 'Cap(Eff|Bnd)|NoNew' /proc/self/status | cut -f 2; mkdir x; df -k /dev/shm | tail -1 | tr -s ' ' | cut -d ' ' -f 2",
		cluster.User("nobody"), contained(&mesos.ContainerInfo{LinuxInfo: &mesos.LinuxInfo{
			EffectiveCapabilities: raw, Seccomp: &mesos.SeccompInfo{ProfileName: proto.String("no-mkdir.json")},
		}})))
	f.End("rights", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "rights", "stdout"); out != "0000000000002000\n0000000000002020\n1\n1024\n" {
		t.Errorf("it prints %q", out)
	}
	if out := f.SandboxFile(a, "rights", "stderr"); !strings.Contains(out, "No space left on device") {
		t.Errorf("the profile didn't apply: %q", out)
	}
	for id, tt := range map[string]struct {
		info  *mesos.LinuxInfo
		state mesos.TaskState
		want  string
	}{
		"capability": {
			&mesos.LinuxInfo{BoundingCapabilities: &mesos.CapabilityInfo{Capabilities: []mesos.CapabilityInfo_Capability{mesos.CapabilityInfo_SYS_ADMIN}}},
			mesos.TaskState_TASK_FAILED, "the task asks for CAP_SYS_ADMIN, but bounding_capabilities of this agent only allow CAP_KILL, CAP_NET_RAW",
		},
		"profile": {&mesos.LinuxInfo{Seccomp: &mesos.SeccompInfo{ProfileName: proto.String("x")}}, mesos.TaskState_TASK_FAILED, `seccomp profile "x": `},
		"broken":  {&mesos.LinuxInfo{Seccomp: &mesos.SeccompInfo{ProfileName: proto.String("broken.json")}}, mesos.TaskState_TASK_FAILED, `seccomp profile "broken.json": Decoding seccomp profile failed`},
		"ipc":     {&mesos.LinuxInfo{IpcMode: mesos.LinuxInfo_SHARE_PARENT.Enum()}, mesos.TaskState_TASK_FAILED, "disallow_sharing_agent_ipc_namespace"},
		"pid":     {&mesos.LinuxInfo{SharePidNamespace: proto.Bool(true)}, mesos.TaskState_TASK_FAILED, "disallow_sharing_agent_pid_namespace"},
	} {
		f.Launch(cluster.Shell(id, "true", contained(&mesos.ContainerInfo{LinuxInfo: tt.info})))
		s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if s.GetState() != tt.state || !strings.Contains(s.GetMessage(), tt.want) {
			t.Errorf("%s: %s %q, want %q", id, s.GetState(), s.GetMessage(), tt.want)
		}
	}
}

// A task can see files of the machine elsewhere.
func TestLocalVolumes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "greeting"), []byte("hello\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	host := func(from, to string) *mesos.Volume {
		return &mesos.Volume{Mode: mesos.Volume_RO.Enum(), ContainerPath: &to, Source: &mesos.Volume_Source{
			Type: mesos.Volume_Source_HOST_PATH.Enum(), HostPath: &mesos.Volume_Source_HostPath{Path: &from},
		}}
	}
	sandbox := func(from, to string) *mesos.Volume {
		return &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: &to, Source: &mesos.Volume_Source{
			Type: mesos.Volume_Source_SANDBOX_PATH.Enum(), SandboxPath: &mesos.Volume_Source_SandboxPath{Type: mesos.Volume_Source_SandboxPath_SELF.Enum(), Path: &from},
		}}
	}
	f.Run(cluster.Shell("task", "cat data/greeting; touch data/x || echo read-only; echo mine >/mnt/file; cat own/file",
		contained(&mesos.ContainerInfo{Volumes: []*mesos.Volume{host(folder, "data"), sandbox("own", "/mnt")}})))
	f.End("task", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "task", "stdout"); out != "hello\nread-only\nmine\n" {
		t.Errorf("it prints %q", out)
	}
	for id, tt := range map[string]struct {
		volume *mesos.Volume
		want   string
	}{
		"missing":  {host("/no/such/path", "data"), "mount /no/such/path of the agent's machine at data: lstat /no: no such file or directory"},
		"relative": {host("srv", "data"), "is not absolute"},
		"outside":  {sandbox("../x", "/mnt"), "is not in the sandbox"},
		"inside":   {sandbox("x", "y"), "is in the sandbox already"},
	} {
		f.Launch(cluster.Shell(id, "true", contained(&mesos.ContainerInfo{Volumes: []*mesos.Volume{tt.volume}})))
		s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if !strings.Contains(s.GetMessage(), tt.want) {
			t.Errorf("%s: %s %q, want %q", id, s.GetState(), s.GetMessage(), tt.want)
		}
	}
}

// hostPath mounts a path of the machine at data.
func hostPath(path string, mode mesos.MountPropagation_Mode) cluster.Change {
	return contained(&mesos.ContainerInfo{Volumes: []*mesos.Volume{{
		Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String("data"), Source: &mesos.Volume_Source{
			Type:     mesos.Volume_Source_HOST_PATH.Enum(),
			HostPath: &mesos.Volume_Source_HostPath{Path: &path, MountPropagation: &mesos.MountPropagation{Mode: &mode}},
		},
	}}})
}

// The agent makes missing paths where the site wants that. The machine sees what root mounts in them only with BIDIRECTIONAL.
func TestHostPaths(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	t.Cleanup(func() { _ = unix.Unmount(folder, unix.MNT_DETACH) })
	if err := errors.Join(unix.Mount("shared", folder, "tmpfs", 0, ""), unix.Mount("", folder, "", unix.MS_SHARED, "")); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf(`
  host_path_volume_force_creation = [%q]
  bounding_capabilities           = ["SYS_ADMIN"]`, folder)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	const oneWay, bothWays = mesos.MountPropagation_HOST_TO_CONTAINER, mesos.MountPropagation_BIDIRECTIONAL
	for _, mode := range []mesos.MountPropagation_Mode{oneWay, bothWays} {
		path := filepath.Join(folder, "new", mode.String())
		f.Output(a, mode.String(), "mkdir data/below && busybox mount -t tmpfs task data/below && touch data/below/file", hostPath(path, mode))
		if made, seen := cluster.Exists(path+"/below"), cluster.Exists(path+"/below/file"); !made || seen != (mode == bothWays) {
			t.Errorf("%s: the machine has the folder: %t, and the task's mount: %t", mode, made, seen)
		}
	}
	f.Launch(cluster.Shell("elsewhere", "true", hostPath(folder+"-other", oneWay)), cluster.Shell("nobody", "true", hostPath(folder, bothWays), cluster.User("nobody")))
	mustNotStart(f, "elsewhere", "no such file or directory")
	mustNotStart(f, "nobody", "root")
}

// An image can have users that the machine doesn't know, who then own the sandbox. They can't pose as the machine's own users.
func TestUserOfAnImage(t *testing.T) {
	t.Parallel()
	registry := serveRegistry(t, nil)
	without := push(t, registry+"/without", busybox(t, v1.Config{}, file{name: "etc/passwd/folder", mode: 0o644}))
	name := push(t, registry+"/users", busybox(t, v1.Config{Env: []string{"PATH=/bin"}},
		file{name: "etc/passwd", content: "root:x:0:0::/:/bin/sh\nmezzo-app:x:4321:8765::/:/bin/sh\n" +
			"mezzo-root:x:0:8765::/:/bin/sh\nmezzo-bin:x:2:8765::/:/bin/sh\nmezzo-shadow:x:4321:42::/:/bin/sh\nmezzo-member:x:4321:8765::/:/bin/sh\n" +
			"mezzo-plugin:x:61000:8765::/:/bin/sh\nmezzo-odd:x:many:8765::/:/bin/sh\n" +
			"mezzo-first:x:1879048192:8765::/:\nmezzo-last:x:4321:1879113727::/:\n", mode: 0o644},
		file{name: "etc/group", content: "innocent:x:6:someone,mezzo-member\n", mode: 0o644}))
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("known", "id -u; id -g; busybox stat -c %u:%g . stdout", inImage(name), cluster.User("mezzo-app")))
	f.End("known", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "known", "stdout"); out != "4321\n8765\n4321:8765\n4321:8765\n" {
		t.Errorf("it prints %q", out)
	}
	for user, says := range map[string]string{
		"mezzo-none":   "/etc/passwd is not a file",
		"mezzo-other":  `user "mezzo-other" is neither in the image nor on this machine`,
		"mezzo-root":   "user ID 0 of root",
		"mezzo-bin":    "user ID 2 of bin on this machine",
		"mezzo-shadow": "group ID 42 of shadow",
		"mezzo-member": "group ID 6 of disk",
		"mezzo-plugin": "user ID 61000 of a service",
		"mezzo-first":  "user ID 1879048192 of a user namespace",
		"mezzo-last":   "group ID 1879113727 of a user namespace",
		"mezzo-odd":    `user "mezzo-odd" is neither in the image nor on this machine`,
	} {
		from := name
		if user == "mezzo-none" {
			from = without
		}
		f.Launch(cluster.Shell(user, "true", inImage(from), cluster.User(user)))
		s := f.AwaitStatus(user, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), says) {
			t.Errorf("%s: %s %q", user, s.GetState(), s.GetMessage())
		}
	}
}

// Programs find their limits in /sys/fs/cgroup, as if the container were a machine.
func TestCgroupsOfAnImage(t *testing.T) {
	t.Parallel()
	name := push(t, serveRegistry(t, nil)+"/cgroups", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	c := cluster.Start(t, cluster.Site{})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("looks", "cat /sys/fs/cgroup/memory/memory.limit_in_bytes || cat /sys/fs/cgroup/memory.max; grep -E ':memory:|^0:' /proc/self/cgroup | busybox head -n 1 | busybox cut -d : -f 3", inImage(name)))
	f.End("looks", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "looks", "stdout"); out != "33554432\n/\n" {
		t.Errorf("it sees %q", out)
	}
}

// Tasks without a container get the agent's default one, here with a /srv of their own. The sandboxes are in /tmp.
func TestDefaultContainer(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `default_container_info = jsonencode({ type = "MESOS", volumes = [{ container_path = "/srv", host_path = "private", mode = "RW" }] })`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("default", "echo mine >/srv/file; ls /srv; cat private/file"), cluster.Shell("own", "ls -d "+c.Dir, contained(&mesos.ContainerInfo{})))
	f.End("default", "STARTING RUNNING FINISHED")
	f.End("own", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "default", "stdout"); out != "file\nmine\n" {
		t.Errorf("it prints %q", out)
	}
}
