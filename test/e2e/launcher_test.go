//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// launching is a site whose agents have, besides the cgroups isolator, one that starts the containers and contributes
// resources. Its program is in a folder of the test's own.
func launching(t *testing.T, resources string) (cluster.Site, string) {
	t.Helper()
	s, dir := hobbled(t)
	data, err := os.ReadFile(filepath.Join(cluster.Suite.Bin, "isolator-process"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "isolator-process"), data, 0o755); err != nil {
		t.Fatal(err)
	}
	s.Isolators = func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "process", fmt.Sprintf("config {\n    resources = %q\n  }", resources))
	}
	return s, dir
}

// isolatorNamed says how an agent's isolator is.
func isolatorNamed(a *cluster.Agent, name string) (pluginStatus, error) {
	var all []pluginStatus
	if err := cluster.GetJSON(a.Address, "/plugins", &all); err != nil {
		return pluginStatus{}, err
	}
	for _, p := range all {
		if p.Kind == "isolator" && p.Name == name {
			return p, nil
		}
	}
	return pluginStatus{}, fmt.Errorf("no isolator %s among %+v", name, all)
}

// launcherOf waits until the isolator that starts containers is ready, in another process than before.
func launcherOf(a *cluster.Agent, before int) pluginStatus {
	a.T.Helper()
	var now pluginStatus
	cluster.Eventually(a.T, "the launching isolator is ready", func() (err error) {
		if now, err = isolatorNamed(a, "process"); err == nil && (now.State != "ready" || now.PID == before) {
			err = fmt.Errorf("%+v", now)
		}
		return err
	})
	return now
}

// mustBeLaunchedByPlugin fails unless a task's first process was made by the launching isolator.
func mustBeLaunchedByPlugin(t *testing.T, s *mesos.TaskStatus) {
	t.Helper()
	if first := cluster.InitOf(t, s); !strings.HasPrefix(first.Command, "isolator-process hold") {
		t.Errorf("the container's first process is %s", first)
	}
}

// sleeping are the processes of a sleeper's container, once it sleeps: a task runs from when its command was let go.
func sleeping(t *testing.T, s *mesos.TaskStatus) []leak.Process {
	t.Helper()
	var all []leak.Process
	cluster.Eventually(t, "the command runs", func() error {
		if all = cluster.ProcessesOf(t, s); len(all) != 2 || !strings.HasPrefix(all[1].Command, "/bin/sleep") {
			return fmt.Errorf("there are %v", all)
		}
		return nil
	})
	return all
}

// An isolator can start containers. Its resources are offered, and the other isolators confine the containers.
func TestLauncher(t *testing.T) {
	t.Parallel()
	s, dir := launching(t, "widgets:4")
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil { // work_dir is below it, too
		t.Fatal(err)
	}
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	o := f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "widgets") == 4 })
	if err := f.Accept(o, cluster.Shell("plain", "sleep 1000", cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 32), cluster.Scalar("widgets", 3))),
		stubborn("stubborn", grace(500*time.Millisecond)),
		cluster.Shell("clean", `trap "echo cleaned up; exit 0" TERM; echo ready; while :; do sleep 0.1; done`, grace(time.Hour))); err != nil {
		t.Fatal(err)
	}
	running := f.Await("plain", mesos.TaskState_TASK_RUNNING)
	mustBeLaunchedByPlugin(t, running)
	if len(cgroupsOf(a, running)) == 0 {
		t.Error("the container has no cgroup")
	}
	f.Launch(cluster.Shell("ends-7", `echo "$MESOS_SANDBOX"; pwd; echo aside >&2; exit 7`), cluster.Shell("ends-by-signal", "kill -SEGV $$"),
		cluster.Shell("nobody", `cd "$MESOS_SANDBOX" && id -u`, cluster.User("nobody")),
		cluster.Program("missing", []string{"/no/such/program"}), cluster.Program("path", []string{"true"}),
		cluster.Shell("greedy", `x=$(head -c 200000000 /dev/zero | tr '\0' x); echo ${#x}`))
	for id, message := range map[string]string{
		"ends-7": "Command exited with status 7", "ends-by-signal": "Command terminated with signal Segmentation fault", "missing": "Command exited",
	} {
		if s := f.End(id, "STARTING RUNNING FAILED"); !strings.HasPrefix(s.GetMessage(), message) {
			t.Errorf("%s: %q", id, s.GetMessage())
		}
	}
	f.End("path", "STARTING RUNNING FINISHED")
	f.End("nobody", "STARTING RUNNING FINISHED")
	if s := f.End("greedy", "STARTING RUNNING FAILED"); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY {
		t.Errorf("out of memory: %s, %s", s.GetReason(), s.GetMessage())
	}
	if out := f.SandboxFile(a, "nobody", "stdout"); out != "65534\n" {
		t.Errorf("the user is %q", out)
	}
	if out := strings.Split(f.SandboxFile(a, "ends-7", "stdout"), "\n"); len(out) != 3 || out[0] == "" || out[0] != out[1] {
		t.Errorf("its output is %q", out)
	}
	if out := f.SandboxFile(a, "ends-7", "stderr"); out != "aside\n" {
		t.Errorf("its errors are %q", out)
	}
	readied(t, c, f, "stubborn", "ready")
	readied(t, c, f, "clean", "ready")
	asked := time.Now()
	for id, message := range map[string]string{
		"plain": "Command terminated with signal Terminated", "stubborn": "Command terminated with signal Killed", "clean": "Command exited with status 0",
	} {
		pids := pidsOf(cluster.ProcessesOf(t, f.Await(id, mesos.TaskState_TASK_RUNNING)))
		f.Kill(id, -1)
		if s := f.End(id, "STARTING RUNNING KILLED"); s.GetMessage() != message {
			t.Errorf("%s: %q", id, s.GetMessage())
		}
		gone(t, pids)
	}
	if waited := time.Since(asked); waited < 450*time.Millisecond {
		t.Errorf("SIGKILL came before the grace was over, after %v", waited)
	}
	checkWholeOffers(t, f, 1)
}

// Containers outlive the plugin that started them, and the agent. Their exit statuses are reported.
func TestLauncherKilled(t *testing.T) {
	t.Parallel()
	s, dir := launching(t, "widgets:4")
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	first, second := newGate(t), newGate(t)
	f.Run(cluster.Sleeper("runs-on"), cluster.Sleeper("killed-meanwhile"), cluster.Shell("ends-with-plugin-down", first.wait()+"exit 5"),
		cluster.Shell("ends-with-agent-down", second.wait()+"exit 6"))
	stay := sleeping(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	unwanted := pidsOf(cluster.ProcessesOf(t, f.Await("killed-meanwhile", mesos.TaskState_TASK_RUNNING)))
	ends := cluster.InitOf(t, f.Await("ends-with-plugin-down", mesos.TaskState_TASK_RUNNING)).PID

	p := launcherOf(a, 0)
	back := hide(t, dir, "isolator-process")
	p.send(t, syscall.SIGKILL)
	cluster.Eventually(t, "the plugin is down", func() error {
		if now, err := isolatorNamed(a, "process"); err != nil || now.State == "ready" {
			return errNotYet(now.State)
		}
		return nil
	})
	first.open(t)
	gone(t, []int{ends})
	f.Kill("killed-meanwhile", 0)
	allSame(t, stay)
	back()
	launcherOf(a, p.PID)
	if s := f.End("ends-with-plugin-down", "STARTING RUNNING FAILED"); s.GetMessage() != "Command exited with status 5" {
		t.Errorf("it ended while the plugin was down: %q", s.GetMessage())
	}
	f.End("killed-meanwhile", "STARTING RUNNING KILLED")
	gone(t, unwanted)

	ends = cluster.InitOf(t, f.Await("ends-with-agent-down", mesos.TaskState_TASK_RUNNING)).PID
	a.Kill()
	second.open(t)
	gone(t, []int{ends})
	c.Restart(a)
	allSame(t, stay)
	if s := f.End("ends-with-agent-down", "STARTING RUNNING FAILED"); s.GetMessage() != "Command exited with status 6" {
		t.Errorf("it ended while the agent was down: %q", s.GetMessage())
	}
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	allSame(t, stay)
	f.Kill("runs-on", -1)
	if s := f.End("runs-on", "STARTING RUNNING KILLED"); s.GetMessage() != "Command terminated with signal Terminated" {
		t.Errorf("it was asked to end: %q", s.GetMessage())
	}
}

// An agent that starts while a plugin is down keeps the plugin's resources, and starts no containers without it.
func TestLauncherDownAtStart(t *testing.T) {
	t.Parallel()
	s, dir := launching(t, "widgets:4")
	s.Agent = shortLaunch
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := sleeping(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	back := hide(t, dir, "isolator-process")
	a.Kill()
	c.Restart(a)
	o := f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "widgets") == 4 })
	if err := healthy(a.Address); err == nil || !strings.Contains(err.Error(), `isolator "process"`) {
		t.Errorf("/health says %v", err)
	}
	if err := f.Accept(o, cluster.Shell("too-early", "exit 0")); err != nil {
		t.Fatal(err)
	}
	if s := f.Await("too-early", mesos.TaskState_TASK_FAILED); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED || !strings.Contains(s.GetMessage(), `isolator "process"`) {
		t.Errorf("%s: %s", s.GetReason(), s.GetMessage())
	}
	allSame(t, stay)
	back()
	mustSay(t, c.Mezzo("plugin", "reload", "isolator", "process", "--agent", a.Address), 0) // instead of waiting for the next attempt
	launcherOf(a, 0)
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

// Tasks survive a reload. If it would change the agent's resources, it fails, unless reconfiguration_policy allows the
// change.
func TestLauncherReload(t *testing.T) {
	t.Parallel()
	s, _ := launching(t, "widgets:4")
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := sleeping(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	p := launcherOf(a, 0)
	reload := []string{"plugin", "reload", "isolator", "process", "--agent", a.Address}
	if r := c.Mezzo(reload...); r.Status != 0 {
		t.Fatalf("%v: %s", reload, r)
	}
	now := launcherOf(a, p.PID)
	if now.Restarts != p.Restarts {
		t.Errorf("a reload counts as a restart: %+v", now)
	}
	allSame(t, stay)
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")

	good, err := os.ReadFile(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	more := strings.Replace(string(good), "widgets:4", "widgets:5", 1)
	cluster.Write(t, a.Dir, "agent.hcl", more)
	mustSay(t, c.Mezzo(reload...), 1, `isolator "process"`, "widgets:5", "widgets:4", "the current process keeps running")
	if after := launcherOf(a, 0); after.PID != now.PID {
		t.Errorf("it was %+v, now %+v", now, after)
	}
	allSame(t, stay)

	a.Kill()
	mustSay(t, cluster.Command(t, "mezzo", "agent", a.Config), 1, "incompatible agent info", "widgets")
	cluster.Write(t, a.Dir, "agent.hcl", strings.Replace(more, "agent {", "agent {\n  reconfiguration_policy = \"additive\"", 1))
	c.Restart(a)
	allSame(t, stay)
	f.Offer(func(o *mesos.Offer) bool { return cluster.Amount(o, "widgets") == 5 })
	f.Kill("runs-on", -1)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

// Whatever the plugin and the agent are doing when they're killed, every task ends exactly once.
func TestLauncherKilledWhileLaunching(t *testing.T) {
	t.Parallel()
	s, _ := launching(t, "")
	s.Resources = "cpus:100;mem:100000;disk:1000"
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	for round := range 4 {
		var tasks []*mesos.TaskInfo
		for i := range 8 {
			tasks = append(tasks, cluster.Shell(fmt.Sprintf("round%d-%d", round, i), "sleep 0.1; exit 0"))
		}
		if err := f.Accept(f.WholeOffer(100), tasks...); err != nil {
			t.Fatal(err)
		}
		first := tasks[2*round].GetTaskId().GetValue()
		cluster.Eventually(t, first+" is on its way", func() error {
			if len(f.History(first)) == 0 {
				return errNotYet("no update")
			}
			return nil
		})
		if round%2 == 0 {
			launcherOf(a, 0).send(t, syscall.SIGKILL)
		} else {
			a.Kill()
			c.Restart(a)
		}
		for _, task := range tasks {
			id := task.GetTaskId().GetValue()
			s := f.AwaitStatus(id, "comes to an end", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
			if state := s.GetState(); state != mesos.TaskState_TASK_FINISHED && (round%2 == 0 || state != mesos.TaskState_TASK_DROPPED) {
				t.Errorf("%s: %v", id, s)
			}
		}
	}
	if left, err := filepath.Glob(filepath.Join(a.WorkDir(), "plugins", "isolator-process", "containers", "*", "*")); err != nil || len(left) > 0 {
		cluster.Eventually(t, "the plugin has forgotten all containers", func() error {
			left, err := filepath.Glob(filepath.Join(a.WorkDir(), "plugins", "isolator-process", "containers", "*", "*"))
			if len(left) > 0 {
				err = errors.Join(err, errNotYet(fmt.Sprint(left)))
			}
			return err
		})
	}
}

// An agent doesn't start if two isolators contradict each other. The error names both.
func TestLauncherConfigurations(t *testing.T) {
	t.Parallel()
	s, _ := launching(t, "widgets:4")
	c := cluster.New(t, s)
	a := c.Agents[0]
	good, err := os.ReadFile(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	for name, one := range map[string]struct {
		text string
		want []string
	}{
		"configured, too":   {strings.Replace(string(good), `"`+cluster.DefaultResources, `"widgets:1;`+cluster.DefaultResources, 1), []string{`isolator "process" contributes widgets`, "configuration (resources)"}},
		"a role of its own": {strings.Replace(string(good), `"widgets:4"`, `"widgets(ops):4"`, 1), []string{`isolator "process"`, "is reserved", "default_role"}},
		"no resources":      {strings.Replace(string(good), `"widgets:4"`, `"widgets"`, 1), []string{"agent.hcl:", "widgets"}},
	} {
		t.Run(name, func(t *testing.T) {
			path := cluster.Write(t, t.TempDir(), "agent.hcl", one.text)
			mustSay(t, cluster.Command(t, "mezzo", "agent", path), 1, one.want...)
			c.CheckNothingLeft(a)
		})
	}
}
