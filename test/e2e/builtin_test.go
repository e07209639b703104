//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// withOwnRuntime starts a cluster whose agent finds isolator-linux in the returned folder, and nowhere else.
func withOwnRuntime(t *testing.T, settings string, missing bool) (*cluster.Cluster, string) {
	t.Helper()
	s, dir := hobbled(t)
	s.Agent = settings
	c := cluster.New(t, s)
	c.Agents[0].Bin = t.TempDir()
	for name, to := range map[string]string{"mezzo": "", "mezzod": "", "mezzo-init": "", "mezzo-fetch": "", "isolator-linux": dir} {
		if r := exec.Command("cp", filepath.Join(cluster.Suite.Bin, name), cmp.Or(to, c.Agents[0].Bin)); r.Run() != nil {
			t.Fatal("can't copy", name)
		}
	}
	if missing {
		hide(t, dir, "isolator-linux")
	}
	c.Start()
	return c, dir
}

// runtimeOf waits until the agent's runtime is ready, and its PID differs from before.
func runtimeOf(t *testing.T, a *cluster.Agent, before int) (found pluginStatus) {
	t.Helper()
	cluster.Eventually(t, "the runtime is ready", func() error {
		var all []pluginStatus
		err := cluster.GetJSON(a.Address, "/plugins", &all)
		for _, found = range all {
			if found.Name == "linux" && found.State == "ready" && found.PID != before {
				return nil
			}
		}
		return fmt.Errorf("%+v, %w", all, err)
	})
	return found
}

// Tasks keep running while the runtime is killed or replaced, and none of them loses its exit status or its checks.
func TestRuntimeReplaced(t *testing.T) {
	t.Parallel()
	c, dir := withOwnRuntime(t, "", false)
	a, f, gate := c.Agents[0], cluster.Subscribe(t, c), newGateIn(dir)
	checked := func(task *mesos.TaskInfo) {
		task.HealthCheck = &mesos.HealthCheck{
			Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: new("true")}, ConsecutiveFailures: new(uint32(1)),
			DelaySeconds: new(0.0), IntervalSeconds: new(0.05), GracePeriodSeconds: new(0.0),
		}
	}
	f.Run(cluster.Shell("stays", "exec sleep 1000", checked), cluster.Shell("ends", gate.wait()+"exit 7"))
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("guest", "trap 'exit 0' TERM; while :; do sleep 0.05; done", checked))
	f.AwaitHealth("stays", true)
	f.AwaitHealth("guest", true)
	ends := cluster.InitOf(t, f.Latest("ends"))
	if r := c.Mezzo("plugin", "list", "--agent", a.Address); !strings.Contains(r.Stdout, "linux") {
		t.Errorf("the runtime isn't listed: %v", r)
	}

	first, back := runtimeOf(t, a, 0), hide(t, dir, "isolator-linux")
	first.send(t, syscall.SIGKILL)
	gate.open(t)
	cluster.Eventually(t, "the task ends while there is no runtime", func() error {
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", ends.PID)); err == nil && !strings.Contains(string(stat), ") Z ") {
			return errNotYet("it runs")
		}
		return nil
	})
	back()
	if s := f.Await("ends", mesos.TaskState_TASK_FAILED); !strings.Contains(s.GetMessage(), "status 7") {
		t.Errorf("the task has ended with %q", s.GetMessage())
	}
	second := runtimeOf(t, a, first.PID)
	mustSay(t, c.Mezzo("plugin", "reload", "isolator", "linux", "--agent", a.Address), 0)
	runtimeOf(t, a, second.PID)

	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("later", "true"))
	f.Await("later", mesos.TaskState_TASK_FINISHED)
	for _, task := range []string{"stays", "guest"} {
		mustSay(t, c.Mezzo("exec", task, "--", "sh", "-c", "echo inside >&2; exit 3"), 3, "inside")
		if s := f.Latest(task); s.GetState() != mesos.TaskState_TASK_RUNNING || !s.GetHealthy() {
			t.Errorf("%s: %v", task, s)
		}
		f.Kill(task, -1)
		f.Await(task, mesos.TaskState_TASK_KILLED)
	}
}

// An agent starts without its runtime plugin, but its tasks fail. They must not fall back to running as plain processes.
func TestRuntimeMissing(t *testing.T) {
	t.Parallel()
	c, dir := withOwnRuntime(t, shortLaunch, true)
	f, mark := cluster.Subscribe(t, c), filepath.Join(dir, "ran")
	f.Launch(cluster.Shell("refused", "touch "+mark))
	if s := f.Await("refused", mesos.TaskState_TASK_FAILED); !strings.Contains(s.GetMessage(), "there is no plugin program "+filepath.Join(dir, "isolator-linux")) {
		t.Errorf("the task has failed with %q", s.GetMessage())
	}
	if r := c.Mezzo("plugin", "list", "--agent", c.Agents[0].Address); strings.Count(r.Stdout, `isolator "linux":`) != 1 {
		t.Errorf("the error should name the plugin once: %v", r)
	}
	if _, err := os.Stat(mark); err == nil || healthy(c.Agents[0].Address) == nil {
		t.Errorf("the command has run (%v), or the agent is healthy", err)
	}
	if err := os.Rename(filepath.Join(dir, "isolator-linux.hidden"), filepath.Join(dir, "isolator-linux")); err != nil {
		t.Fatal(err)
	}
	runtimeOf(t, c.Agents[0], 0)
	f.Run(cluster.Sleeper("works"))
}
