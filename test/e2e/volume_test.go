//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// volume gives a task a volume of a driver.
func volume(driver, name, path string, mode mesos.Volume_Mode) cluster.Change {
	return func(t *mesos.TaskInfo) {
		if t.Container == nil {
			t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum()}
		}
		t.Container.Volumes = append(t.Container.Volumes, &mesos.Volume{
			Mode: &mode, ContainerPath: &path, Source: &mesos.Volume_Source{
				Type:         mesos.Volume_Source_DOCKER_VOLUME.Enum(),
				DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: &driver, Name: &name},
			},
		})
	}
}

// withVolumes is a site whose agents have the driver tmpfs.
func withVolumes(c *cluster.Cluster) string { return c.Plugin("volume", "tmpfs", "") }

// volumesOf lists what is mounted below an agent's folder.
func volumesOf(t *testing.T, a *cluster.Agent) []string {
	t.Helper()
	text, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); strings.HasPrefix(f[4], a.WorkDir()+"/") {
			found = append(found, filepath.Base(f[4]))
		}
	}
	return found
}

func awaitVolumes(t *testing.T, a *cluster.Agent, want ...string) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("the volumes %v are mounted, and no others", want), func() error {
		if got := volumesOf(t, a); fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("mounted: %v", got)
		}
		return nil
	})
}

// Tasks share a volume. It stays mounted while one of them runs, even if the plugin or the agent is killed.
func TestVolumes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withVolumes})
	a, f, g := c.Agents[0], cluster.Subscribe(t, c), newGate(t)
	shared := func(path string) cluster.Change { return volume("tmpfs", "shared", path, mesos.Volume_RW) }
	f.Run(cluster.Shell("writer", "echo hello >data/greeting; "+g.wait()+"cat data/answer", shared("data")))
	f.Await("writer", mesos.TaskState_TASK_RUNNING)
	awaitVolumes(t, a, "shared")
	f.Run(cluster.Shell("reader", "until cat /mnt/greeting; do sleep 0.1; done; echo fine >/mnt/answer; grep NoNewPrivs /proc/self/status", shared("/mnt"), cluster.User("nobody")))
	f.End("reader", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "reader", "stdout"); out != "hello\nNoNewPrivs:\t1\n" {
		t.Errorf("the reader prints %q", out)
	}
	f.Run(cluster.Shell("read-only", "touch data/x", volume("tmpfs", "shared", "data", mesos.Volume_RO)))
	f.End("read-only", "STARTING RUNNING FAILED")
	plugin := descendants(t, a.PID(), cluster.Suite.Bin+"/volume-tmpfs")
	if len(plugin) != 1 {
		t.Fatalf("the agent's volume plugins are %v", plugin)
	}
	if err := syscall.Kill(plugin[0].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	f.Run(cluster.Shell("later", "cat data/answer", shared("data")))
	f.End("later", "STARTING RUNNING FINISHED")
	a.Kill()
	awaitVolumes(t, a, "shared")
	c.Restart(a)
	awaitVolumes(t, a, "shared")
	g.open(t)
	f.End("writer", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "writer", "stdout"); out != "fine\n" {
		t.Errorf("the writer prints %q", out)
	}
	awaitVolumes(t, a)
}

// If the last task ends while the agent is down, the next agent unmounts its volume.
func TestVolumeAfterTaskEndsWithoutAgent(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withVolumes})
	a, f, g := c.Agents[0], cluster.Subscribe(t, c), newGate(t)
	f.Run(cluster.Shell("task", g.wait(), volume("tmpfs", "left", "data", mesos.Volume_RW)))
	first := cluster.InitOf(t, f.Await("task", mesos.TaskState_TASK_RUNNING))
	a.Kill()
	g.open(t)
	gone(t, []int{first.PID})
	awaitVolumes(t, a, "left")
	c.Restart(a)
	f.End("task", "STARTING RUNNING FINISHED")
	awaitVolumes(t, a)
}

// A task whose volume can't be mounted fails, and its message names the driver.
func TestVolumeRefusals(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: withVolumes})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	options := func(t *mesos.TaskInfo) {
		t.Container.Volumes[0].Source.DockerVolume.DriverOptions = &mesos.Parameters{Parameter: []*mesos.Parameter{{Key: proto.String("size"), Value: proto.String("1")}}}
	}
	for id, tt := range map[string]struct {
		task *mesos.TaskInfo
		want string
	}{
		"driver":  {cluster.Shell("driver", "true", volume("nfs", "v", "data", mesos.Volume_RW)), `driver "nfs": this agent has no such driver (it has: tmpfs)`},
		"path":    {cluster.Shell("path", "true", volume("tmpfs", "v", "/no/such/path", mesos.Volume_RW)), "container_path /no/such/path is not a folder"},
		"proc":    {cluster.Shell("proc", "true", volume("tmpfs", "v", "/proc/sys", mesos.Volume_RW)), "volumes can't be mounted over /proc"},
		"options": {cluster.Shell("options", "true", volume("tmpfs", "v", "data", mesos.Volume_RW), options), `volume "tmpfs": volumes in memory have no driver_options`},
	} {
		f.Launch(tt.task)
		s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), tt.want) {
			t.Errorf("%s: %s %q, want %q", id, s.GetState(), s.GetMessage(), tt.want)
		}
	}
	awaitVolumes(t, a)
	a.End(syscall.SIGTERM)
	a.Args = []string{"agent", replaced(t, a.Config, "work_dir", "launch_timeout = \"2s\"\nwork_dir")}
	c.Restart(a)
	ready(t, a.Address, "volume", 0).send(t, syscall.SIGSTOP)
	f.Launch(cluster.Shell("hangs", "true", volume("tmpfs", "v", "data", mesos.Volume_RW)))
	if s := f.End("hangs", "FAILED"); !strings.Contains(s.GetMessage(), `driver "tmpfs"`) {
		t.Errorf("with a driver that hangs: %q", s.GetMessage())
	}
	awaitVolumes(t, a)
}

// A volume without a driver is one that the agent keeps for the task's user.
func TestVolumesOfTheMachine(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }})
	a := c.Agents[0]
	for i, line := range []string{"id -u >data/writer", "cat data/writer; stat -c %u data; touch data/more"} {
		r := c.Mezzo("run", "-q", "--user", "nobody", "--volume", "data:data", "--", line)
		if want := []string{"", "65534\n65534\n"}[i]; r.Status != 0 || r.Stdout != want {
			t.Fatalf("%s: %s", line, r)
		}
	}
	a.Kill()
	c.Restart(a)
	if r := c.Mezzo("run", "-q", "--volume", "local/data:data:ro", "--", "cat data/writer; ls data; touch data/x"); r.Stdout != "65534\nmore\nwriter\n" || r.Status == 0 {
		t.Errorf("a later task: %s", r)
	}
	if r := c.Mezzo("run", "-q", "--volume", "../../escape:data", "--", "true"); r.Status == 0 {
		t.Errorf("a volume with a path as its name: %s", r)
	}
	if found, err := filepath.Glob(filepath.Join(a.WorkDir(), "plugins/volume-local/volumes/*")); err != nil || len(found) != 1 {
		t.Errorf("the volumes are %v, %v", found, err)
	}
}

// Nobody can fill the agent's disk with volumes, or leave no room for other users.
func TestLimitsOfLocalVolumes(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("volume", "local", fmt.Sprintf("config {\n path = %q\n size = \"8MiB\"\n max_total_size = \"16MiB\"\n}", folder))
	}})
	if err := os.Mkdir(filepath.Join(folder, "folder"), 0o755); err != nil { // as earlier releases made them
		t.Fatal(err)
	}
	for _, step := range []struct{ user, volume, says string }{
		{"nobody", "first", "No space left on device"},
		{"nobody", "second", "max_size_per_user is 8 MiB"},
		{"root", "second", "No space left on device"},
		{"daemon", "third", "max_total_size is 16 MiB"},
		{"root", "folder", "written"},
	} {
		r := c.Mezzo("run", "--user", step.user, "--volume", step.volume+":data", "--", "head -c 9000000 /dev/zero >data/file && echo written")
		if !strings.Contains(r.Stdout+r.Stderr, step.says) {
			t.Errorf("%+v: %s", step, r)
		}
	}
}
