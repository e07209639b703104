//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// everyRuntime names the runtimes for byRuntime.
var everyRuntime = []string{"", "runc", "crun"}

// startPrivate starts an agent with the settings of a new machine. Its work_dir is in /tmp.
func startPrivate(t *testing.T) (*cluster.Cluster, *cluster.Framework) {
	t.Helper()
	runtimes := withRuntimes(t, nil)
	c := cluster.Start(t, cluster.Site{
		Allocator: quickOffers, Agent: "private_files = true\nseccomp_without_image = true",
		Isolators: func(c *cluster.Cluster) string {
			return runtimes(c) + c.Plugin("isolator", "disk", "config {\n    interval = \"1s\"\n  }")
		},
	})
	if err := os.Chmod(filepath.Dir(c.Dir), 0o755); err != nil {
		t.Fatal(err)
	}
	return c, cluster.Subscribe(t, c)
}

// openFolder returns a new folder in which every user can write.
func openFolder(t *testing.T, in string) string {
	t.Helper()
	folder, err := os.MkdirTemp(in, "open") //nolint:usetesting // the folder must be inside the given parent
	if err == nil {
		t.Cleanup(func() { _ = os.RemoveAll(folder) })
		err = os.Chmod(folder, os.ModeSticky|0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	return folder
}

// awaitNoTemporaryFiles waits until the agent has removed every container's private /tmp.
func awaitNoTemporaryFiles(t *testing.T, a *cluster.Agent) {
	t.Helper()
	cluster.Eventually(t, "temporary files are gone", func() error {
		if left, err := os.ReadDir(filepath.Join(a.Dir, "work", "temporary")); err != nil || len(left) > 0 {
			return fmt.Errorf("there are %v (%w)", left, err)
		}
		return nil
	})
}

// A task's checks and exec sessions see its temporary files. The machine and the same user's other tasks don't.
// The files are removed when the task ends.
func TestTemporaryFilesArePrivate(t *testing.T) {
	t.Parallel()
	c, f := startPrivate(t)
	a, nobody := c.Agents[0], cluster.User("nobody")
	name := fmt.Sprint("private-", os.Getpid())
	files := []string{"/tmp/" + name, "/var/tmp/" + name, "/run/lock/" + name, "/dev/shm/" + name}
	if !cluster.Exists("/run/lock") {
		files = []string{files[0], files[1], files[3]}
	}
	all := strings.Join(files, " ")
	write, look := "echo mine | tee "+all+" && "+stayUp, "for f in "+all+"; do test ! -e $f || exit; done"
	for _, runtime := range everyRuntime {
		id := "keeper" + runtime
		f.Run(cluster.Shell(id, write, nobody, byRuntime(runtime), healthCommand("cat "+all)))
		f.AwaitHealth(id, true)
		f.Output(a, "reader"+runtime, look, nobody, byRuntime(runtime))
	}
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("keepermember", write, nobody, healthCommand("cat "+all)))
	f.AwaitHealth("keepermember", true)
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("neighbor", look, nobody))
	f.End("neighbor", "STARTING RUNNING FINISHED")
	f.Output(a, "root", look+"; test -d "+openFolder(t, "/tmp"))

	a.Kill()
	c.Restart(a)
	for _, kind := range append([]string{"member"}, everyRuntime...) {
		if r := c.Mezzo("exec", "keeper"+kind, "--", "cat", files[0], files[1]); r.Stdout != "mine\nmine\n" {
			t.Errorf("a session in keeper%s: %s", kind, r)
		}
		f.Kill("keeper"+kind, 0)
	}
	awaitNoTemporaryFiles(t, a)
}

// Tasks that run as the "nobody" user can write to the machine only through volumes. Other users keep their permissions.
func TestMachineIsReadOnlyForNobody(t *testing.T) {
	t.Parallel()
	c, f := startPrivate(t)
	a, nobody := c.Agents[0], cluster.User("nobody")
	shared, inTmp := openFolder(t, "/run"), openFolder(t, "/tmp")
	write := fmt.Sprintf("touch file; for d in %s %s; do touch $d/$MESOS_EXECUTOR_ID && echo yes || echo no; done; ls file", shared, inTmp)
	for _, runtime := range everyRuntime {
		volumes := merged(&mesos.ContainerInfo{Volumes: []*mesos.Volume{
			{Mode: mesos.Volume_RW.Enum(), ContainerPath: &shared, HostPath: &shared},
			{Mode: mesos.Volume_RW.Enum(), ContainerPath: &inTmp, HostPath: &inTmp},
		}})
		for id, task := range map[string]struct {
			want    string
			changes []cluster.Change
		}{
			"nobody":  {"no\nno\nfile\n", []cluster.Change{nobody}},
			"own":     {"yes\nno\nfile\n", []cluster.Change{cluster.User("daemon")}},
			"volumes": {"yes\nyes\nfile\n", []cluster.Change{nobody, volumes}},
		} {
			if got := f.Output(a, id+runtime, write, append(task.changes, byRuntime(runtime))...); got != task.want {
				t.Errorf("%s%s prints %q, want %q", id, runtime, got, task.want)
			}
		}
		if !cluster.Exists(filepath.Join(inTmp, "volumes"+runtime)) {
			t.Errorf("what volumes%s wrote isn't on the machine", runtime)
		}
	}
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("member", "touch file && ! touch "+shared+"/member", nobody))
	f.End("member", "STARTING RUNNING FINISHED")
}

// If the machine's core dump collector got the dumps of the "nobody" user, all of that user's tasks could read them.
// Only a core size limit of 1 keeps the kernel from sending dumps to the collector.
func TestNobodyLeavesNoCoreDumps(t *testing.T) {
	t.Parallel()
	c, f := startPrivate(t)
	const limit = `awk '/core file/ { print $5 }' /proc/self/limits`
	if got := f.Output(c.Agents[0], "usual", limit, cluster.User("nobody")); got != "1\n" {
		t.Errorf("the limit is %q", got)
	}
	own := merged(&mesos.ContainerInfo{RlimitInfo: &mesos.RLimitInfo{Rlimits: []*mesos.RLimitInfo_RLimit{
		{Type: mesos.RLimitInfo_RLimit_RLMT_CORE.Enum(), Soft: new(uint64(4096)), Hard: new(uint64(4096))},
	}}})
	if got := f.Output(c.Agents[0], "own", limit, cluster.User("nobody"), own); got != "4096\n" {
		t.Errorf("the task's own limit has become %q", got)
	}
}

// An executor finds Mezzo's programs and the agent's socket, even if they're in the machine's /tmp.
func TestExecutorWithPrivateFiles(t *testing.T) {
	t.Parallel()
	_, f := startPrivate(t)
	e := cluster.CustomExecutor("own", `MESOS_AGENT_ENDPOINT=127.0.0.1:1 exec `+filepath.Join(cluster.Suite.Bin, "executor"))
	e.Command.User = new("nobody")
	f.Launch(cluster.Shell("task", `test "$(id -un)" = nobody && mktemp`, cluster.In(e)))
	f.Await("task", mesos.TaskState_TASK_FINISHED)
}

func TestTemporaryFilesCountAsDisk(t *testing.T) {
	t.Parallel()
	c, f := startPrivate(t)
	has := cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 64), cluster.Scalar("disk", 10))
	f.Launch(cluster.Shell("fills", "head -c 7000000 /dev/zero | tee /tmp/a >/var/tmp/b; exec sleep 1000", has, cluster.User("nobody")))
	if s := f.End("fills", "STARTING RUNNING FAILED"); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_DISK {
		t.Errorf("the task failed with %s: %s", s.GetReason(), s.GetMessage())
	}
	awaitNoTemporaryFiles(t, c.Agents[0])
}

// The seccomp profile denies vsock sockets with EPERM, even on a machine without a hypervisor. Root's tasks run without a profile.
func TestSeccompWithoutImage(t *testing.T) {
	t.Parallel()
	c, f := startPrivate(t)
	const vsock = `perl -e 'socket(my $s, 40, 1, 0) or print $!+0'`
	for _, runtime := range everyRuntime {
		if got := f.Output(c.Agents[0], "nobody"+runtime, vsock, cluster.User("nobody"), byRuntime(runtime)); got != "1" {
			t.Errorf("runtime %q: the error is %q, want EPERM", runtime, got)
		}
	}
	if got := f.Output(c.Agents[0], "root", "unshare --user true && echo allowed"); got != "allowed\n" {
		t.Errorf("root prints %q", got)
	}
}
