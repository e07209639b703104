//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// pluginStatus is what of /plugins the tests look at.
type pluginStatus struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Version  string `json:"version"`
	State    string `json:"state"`
	PID      int    `json:"pid"`
	Restarts int    `json:"restarts"`
	Error    string `json:"error"`
	Problem  string `json:"problem"`
	// LastError is why it was down before.
	LastError string `json:"last_error"`
}

// plugin says how the plugin of a kind is, as the daemon at an address sees it.
func plugin(address, kind string) (pluginStatus, error) {
	var all []pluginStatus
	if err := cluster.GetJSON(address, "/plugins", &all); err != nil {
		return pluginStatus{}, err
	}
	for _, p := range all {
		if p.Kind == kind {
			return p, nil
		}
	}
	return pluginStatus{}, fmt.Errorf("no %s among %+v", kind, all)
}

// ready waits until a plugin is ready, in another process than before, and returns how it is.
func ready(t *testing.T, address, kind string, before int) pluginStatus {
	t.Helper()
	var now pluginStatus
	cluster.Eventually(t, kind+" is ready", func() (err error) {
		if now, err = plugin(address, kind); err == nil && (now.State != "ready" || now.PID == before) {
			err = fmt.Errorf("%+v", now)
		}
		return err
	})
	return now
}

// send sends a signal to a plugin's process.
func (p pluginStatus) send(t *testing.T, s syscall.Signal) {
	t.Helper()
	if p.PID == 0 {
		t.Fatalf("%s has no process", p.Kind)
	}
	if err := syscall.Kill(p.PID, s); err != nil {
		t.Fatal(err)
	}
	if s == syscall.SIGSTOP { // its threads go on until one of them has handled the signal
		cluster.Eventually(t, "the plugin stops", func() error {
			if status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID)); strings.Contains(string(status), "State:\tT") {
				return nil
			}
			return errors.New("it still runs")
		})
	}
}

func healthy(address string) error {
	r, err := cluster.Request(http.MethodGet, address, "/health", "", nil)
	if err == nil && r.Status != http.StatusOK {
		err = fmt.Errorf("%d %s", r.Status, r.Body)
	}
	return err
}

// hobbled is a site whose plugins are in a folder of the test's own, in which one can be broken.
func hobbled(t *testing.T) (cluster.Site, string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"allocator-drf", "authorizer-opa", "isolator-cgroups"} {
		if err := os.Link(filepath.Join(cluster.Suite.Bin, name), filepath.Join(dir, name)); err != nil {
			data, err := os.ReadFile(filepath.Join(cluster.Suite.Bin, name))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o755); err != nil {
				t.Fatal(err)
			}
		}
	}
	return cluster.Site{Plugins: dir}, dir
}

// hide takes a plugin's program away, so that it cannot be started; the result puts it back.
func hide(t *testing.T, dir, name string) (back func()) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.Rename(path, path+".hidden"); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Rename(path+".hidden", path); err != nil {
			t.Error(err)
		}
	}
}

// While the allocator is down, existing offers can be accepted. New ones are made when it's back.
func TestAllocatorKilled(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	c := cluster.Start(t, s)
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	o := f.Offer(nil)
	p := ready(t, c.Address, "allocator", 0)
	back := hide(t, dir, "allocator-drf")
	p.send(t, syscall.SIGKILL)
	cluster.Eventually(t, "/health says so", func() error {
		if err := healthy(c.Address); err == nil || !strings.Contains(err.Error(), `allocator "drf" is backing off`) {
			return fmt.Errorf("it says %v", err)
		}
		return nil
	})
	if err := f.Accept(o, cluster.Shell("meanwhile", "exit 0"), cluster.Sleeper("runs-on-too")); err != nil {
		t.Fatal(err)
	}
	f.End("meanwhile", "STARTING RUNNING FINISHED")
	back()
	now := ready(t, c.Address, "allocator", p.PID)
	if now.Restarts == 0 {
		t.Errorf("it counts no restart: %+v", now)
	}
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	cluster.Eventually(t, "the master is healthy", func() error { return healthy(c.Address) })
	allSame(t, stay)
	f.Kill("runs-on", 0)
	f.Kill("runs-on-too", 0)
	f.End("runs-on-too", "STARTING RUNNING KILLED")
	checkWholeOffers(t, f, 1)
}

// While the authorizer is down, calls that need a decision fail and can be repeated. Others succeed, and nothing is
// lost.
func TestAuthorizerKilled(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	c := cluster.Start(t, s)
	f := cluster.Subscribe(t, c, cluster.NotAcknowledging)
	f.Launch(cluster.Sleeper("runs-on"))
	starting := f.Await("runs-on", mesos.TaskState_TASK_STARTING)
	o := f.Offer(nil)
	p := ready(t, c.Address, "authorizer", 0)
	back := hide(t, dir, "authorizer-opa")
	p.send(t, syscall.SIGKILL)
	// A failed call isn't enough: until the master has noticed the end, it repeats the decision about the first launch.
	cluster.Eventually(t, "/health says so", func() error {
		if err := healthy(c.Address); err == nil || !strings.Contains(err.Error(), `authorizer "opa" is backing off`) {
			return errNotYet(fmt.Sprint(err))
		}
		return nil
	})
	mustBeUnavailable(t, "ACCEPT", f.Accept(o, cluster.Shell("denied", "exit 0")))
	mustBeUnavailable(t, "SUBSCRIBE", cluster.NewFramework(t, c).Subscribe())
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/state", "", nil); r.Status != http.StatusServiceUnavailable || r.Header.Get("Retry-After") == "" {
		t.Errorf("/state: %d %s", r.Status, r.Body)
	}
	if err := f.Acknowledge(starting); err != nil {
		t.Errorf("an acknowledgement: %v", err)
	}
	if err := f.Acknowledge(f.Await("runs-on", mesos.TaskState_TASK_RUNNING)); err != nil {
		t.Errorf("an acknowledgement: %v", err)
	}
	back()
	ready(t, c.Address, "authorizer", p.PID)
	f.StartAcknowledging()
	if err := f.Accept(o, cluster.Shell("allowed", "exit 0")); err != nil {
		t.Fatalf("the offer that could not be accepted: %v", err)
	}
	f.End("allowed", "STARTING RUNNING FINISHED")
	if h := f.History("denied"); len(h) > 0 {
		t.Errorf("what was not allowed went %s", cluster.States(h))
	}
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

func mustBeUnavailable(t *testing.T, what string, err error) {
	t.Helper()
	var refused *cluster.RefusalError
	if !errors.As(err, &refused) || refused.Status != http.StatusServiceUnavailable || refused.Header.Get("Retry-After") == "" {
		t.Errorf("%s without an authorizer: %v", what, err)
	}
}

// While an isolator is down, containers keep running, and new ones wait for it.
func TestIsolatorKilled(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	s.Agent = `launch_timeout = "30s"`
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"), cluster.Shell("greedy-later", newGateIn(dir).wait()+`x=$(head -c 200000000 /dev/zero | tr '\0' x); echo ${#x}`))
	running := f.Await("runs-on", mesos.TaskState_TASK_RUNNING)
	stay, id := cluster.ProcessesOf(t, running), running.GetContainerStatus().GetContainerId().GetValue()
	p := ready(t, a.Address, "isolator", 0)
	back := hide(t, dir, "isolator-cgroups")
	p.send(t, syscall.SIGKILL)
	cluster.Eventually(t, "the agent is not healthy", func() error {
		if healthy(a.Address) == nil {
			return errNotYet("it is")
		}
		return nil
	})
	checkListedUnmeasured(t, a, id)
	f.Launch(cluster.Shell("waits", "exit 0"))
	awaitText(t, func() string {
		var debug struct {
			Pending []struct{ Operation, Component string }
		}
		err := cluster.GetJSON(a.Address, "/containerizer/debug", &debug)
		return fmt.Sprint(debug.Pending, err)
	}, `^\[{launch isolator cgroups}\] <nil>$`)
	meanwhile(t, time.Second, "the launch waits", func() error {
		if h := f.History("waits"); len(h) > 0 {
			return fmt.Errorf("it went %s", cluster.States(h))
		}
		return nil
	})
	back()
	ready(t, a.Address, "isolator", p.PID)
	f.End("waits", "STARTING RUNNING FINISHED")
	allSame(t, stay)
	newGateIn(dir).open(t)
	if s := f.End("greedy-later", "STARTING RUNNING FAILED"); s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY {
		t.Errorf("a limit under the new process: %s, %s", s.GetReason(), s.GetMessage())
	}
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

// checkListedUnmeasured: while its isolator is down, a container is listed with what else is known of it, and the log
// and the metrics tell why that is not all.
func checkListedUnmeasured(t *testing.T, a *cluster.Agent, id string) {
	t.Helper()
	var all []struct {
		ID         string             `json:"container_id"`
		Statistics map[string]float64 `json:"statistics"`
		Status     struct {
			PID int `json:"executor_pid"`
		} `json:"status"`
	}
	if err := cluster.GetJSON(a.Address, "/containers?container_id="+id, &all); err != nil || len(all) != 1 || all[0].Status.PID == 0 {
		t.Fatalf("/containers: %v %+v", err, all)
	}
	_, limited := all[0].Statistics["mem_limit_bytes"]
	if _, measured := all[0].Statistics["cpus_user_time_secs"]; !measured || limited {
		t.Errorf("without the isolator, only what the processes tell is known: %v", all[0].Statistics)
	}
	if !strings.Contains(a.Output(), "container usage is incomplete") {
		t.Error("the log does not say why figures are missing")
	}
	r, err := cluster.Request(http.MethodGet, a.Address, "/metrics", "", nil)
	if err != nil || !strings.Contains(r.Body, `mezzo_plugin_up{kind="isolator",plugin="cgroups"} 0`) {
		t.Errorf("/metrics does not say that the isolator is down: %v", err)
	}
}

func newGateIn(dir string) gate { return gate(filepath.Join(dir, "open")) }

// shortLaunch is for tests that wait for launch_timeout. It also limits their other launches, so it can't be much shorter.
const shortLaunch = `launch_timeout = "6s"`

// A launch that waits for an isolator fails after launch_timeout.
func TestLaunchTimeout(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	s.Agent = shortLaunch
	c := cluster.Start(t, s)
	f := cluster.Subscribe(t, c)
	p := ready(t, c.Agents[0].Address, "isolator", 0)
	back := hide(t, dir, "isolator-cgroups")
	p.send(t, syscall.SIGKILL)
	began := time.Now()
	f.Launch(cluster.Shell("waits", "exit 0"))
	last := f.End("waits", "FAILED")
	if d := time.Since(began); d < 6*time.Second || d > 11*time.Second {
		t.Errorf("the launch failed after %v, the timeout is 6s", d)
	}
	checkWholeOffers(t, f, 1) // though the isolator is still to be told to clean up
	if last.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED || !strings.Contains(last.GetMessage(), "cgroups") {
		t.Errorf("%s: %s", last.GetReason(), last.GetMessage())
	}
	back()
	if r := c.Mezzo("plugin", "reload", "isolator", "cgroups", "--agent", c.Agents[0].Address); r.Status != 0 {
		t.Errorf("reload: %s", r)
	}
	ready(t, c.Agents[0].Address, "isolator", p.PID)
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
}

// An executor whose container can't grow gets no more tasks, and keeps those that it has.
func TestContainerCannotGrow(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	s.Agent, s.Allocator = shortLaunch, quickOffers
	c := cluster.Start(t, s)
	f, pod := cluster.Subscribe(t, c), cluster.DefaultExecutor("pod")
	f.LaunchGroup(pod, cluster.Sleeper("first"))
	stay := cluster.ProcessesOf(t, f.Await("first", mesos.TaskState_TASK_RUNNING))
	p := ready(t, c.Agents[0].Address, "isolator", 0)
	back := hide(t, dir, "isolator-cgroups")
	p.send(t, syscall.SIGKILL)
	f.LaunchGroup(pod, cluster.Sleeper("second"))
	endsBecause(f, "second", "DROPPED", mesos.TaskStatus_REASON_CONTAINER_UPDATE_FAILED)
	back()
	mustSay(t, c.Mezzo("plugin", "reload", "isolator", "cgroups", "--agent", c.Agents[0].Address), 0)
	allSame(t, stay)
	f.LaunchGroup(pod, cluster.Shell("third", "true"))
	f.End("third", "STARTING RUNNING FINISHED")
}

// A plugin that hangs is killed and restarted.
func TestPluginsHang(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	stay := cluster.ProcessesOf(t, f.Await("runs-on", mesos.TaskState_TASK_RUNNING))
	where := map[string]string{"allocator": c.Address, "authorizer": c.Address, "isolator": c.Agents[0].Address}
	before := map[string]pluginStatus{}
	for kind, address := range where {
		before[kind] = ready(t, address, kind, 0)
		before[kind].send(t, syscall.SIGSTOP)
	}
	for kind, address := range where {
		ready(t, address, kind, before[kind].PID)
		gone(t, []int{before[kind].PID})
	}
	allSame(t, stay)
	cluster.Eventually(t, "a task can be launched", func() error { return f.Accept(f.Offer(nil), cluster.Shell("after", "exit 0")) })
	f.End("after", "STARTING RUNNING FINISHED")
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

// A plugin that keeps failing to start is reported as failed. A reload starts it again at once.
func TestPluginKeepsDying(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	c := cluster.Start(t, s)
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("runs-on"))
	p := ready(t, c.Address, "allocator", 0)
	back := hide(t, dir, "allocator-drf")
	p.send(t, syscall.SIGKILL)
	cluster.Within(t, 2*time.Minute, "it is failed", func() error {
		if now, err := plugin(c.Address, "allocator"); err != nil || now.State != "failed" {
			return fmt.Errorf("%+v %w", now, err)
		}
		return nil
	})
	if r := c.Mezzo("plugin", "list"); r.Status != 0 || !strings.Contains(r.Stdout, "failed") {
		t.Errorf("plugin list: %s", r)
	}
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/health", "", nil); r.Status != http.StatusServiceUnavailable || !strings.Contains(r.Body, `allocator "drf" is failed`) {
		t.Errorf("/health: %d %s", r.Status, r.Body)
	}
	if r := c.Mezzo("plugin", "reload", "allocator", "drf"); r.Status != 1 || !strings.Contains(r.Stderr, "allocator") {
		t.Errorf("reload of what cannot be started: %s", r)
	}
	back()
	if r := c.Mezzo("plugin", "reload", "allocator", "drf"); r.Status != 0 {
		t.Errorf("reload: %s", r)
	}
	ready(t, c.Address, "allocator", p.PID)
	if err := healthy(c.Address); err != nil {
		t.Error(err)
	}
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	f.Kill("runs-on", 0)
	f.End("runs-on", "STARTING RUNNING KILLED")
}

// An agent with an authorizer asks it about each task, and waits while it's down.
func TestAgentAuthorizerKilled(t *testing.T) {
	t.Parallel()
	s, dir := hobbled(t)
	s.AgentAuthorizer, s.Agent = true, `launch_timeout = "30s"`
	c := cluster.Start(t, s)
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("before", "exit 0"))
	f.End("before", "STARTING RUNNING FINISHED")
	p := ready(t, a.Address, "authorizer", 0)
	back := hide(t, dir, "authorizer-opa")
	p.send(t, syscall.SIGKILL)
	cluster.Eventually(t, "the agent knows, and no longer decides from its cache", func() error {
		if err := healthy(a.Address); err == nil || !strings.Contains(err.Error(), "backing off") {
			return fmt.Errorf("its health is %w", err)
		}
		return nil
	})
	f.Launch(cluster.Shell("waits", "exit 0"))
	meanwhile(t, time.Second, "the task waits", func() error {
		if h := f.History("waits"); len(h) > 0 {
			return fmt.Errorf("it went %s", cluster.States(h))
		}
		return nil
	})
	back()
	ready(t, a.Address, "authorizer", p.PID)
	f.End("waits", "STARTING RUNNING FINISHED")

	// The agent can deny what the master allows.
	strict := filepath.Join(c.Dir, "strict")
	if err := os.Mkdir(strict, 0o755); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, strict, "authz.rego", "package mezzo.authz\ndefault allow := false\nallow if input.action != \"run_task\"")
	a.End(syscall.SIGTERM)
	a.Args = []string{"agent", replaced(t, a.Config, c.Site.Policies, strict)}
	c.Restart(a)
	f.Resubscribe() // this drops the offers from before the restart
	f.Launch(cluster.Sleeper("denied"))
	endsBecause(f, "denied", "ERROR", mesos.TaskStatus_REASON_TASK_UNAUTHORIZED)
}

// Plugins get only the environment variables in env, and run as the configured user.
func TestPluginPrivileges(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{Allocator: "user = \"nobody\"\n  group = \"1\"", Authorizer: "user = \"nobody\"\n  env = [\"HOME\"]"})
	for dir := c.Site.Policies; dir != "/tmp" && dir != "/"; dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(c.Stop)
	c.Master.Start()
	c.Agents[0].Start()
	c.Wait()
	f := cluster.Subscribe(t, c)
	for kind, want := range map[string]struct{ group, through string }{"allocator": {"1", ""}, "authorizer": {"65534", "HOME"}} {
		p := ready(t, c.Address, kind, 0)
		checkPrivileges(t, p, want.group, want.through)
		p.send(t, syscall.SIGKILL)
		checkPrivileges(t, ready(t, c.Address, kind, p.PID), want.group, want.through)
	}
	cluster.Eventually(t, "a task can be launched", func() error { return f.Accept(f.Offer(nil), cluster.Shell("after", "exit 0")) })
	f.End("after", "STARTING RUNNING FINISHED")
}

// checkPrivileges looks whether a plugin runs by its name as nobody, with that group, and sees of the tests' variables the
// one that is let through.
func checkPrivileges(t *testing.T, p pluginStatus, group, through string) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Name:\t" + p.Kind + "-" + p.Name + "\n", "Uid:\t65534\t65534\t65534\t65534", "Gid:" + strings.Repeat("\t"+group, 4), "Groups:\t \n", "CapEff:\t0000000000000000", "CapPrm:\t0000000000000000"} {
		if !strings.Contains(string(status), want) {
			t.Errorf("%s: its status lacks %q:\n%s", p.Kind, want, status)
		}
	}
	seen, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range strings.Split(string(seen), "\x00") {
		name, value, _ := strings.Cut(v, "=")
		if ours, ok := os.LookupEnv(name); ok && ours == value && name != through && name != "PATH" {
			t.Errorf("%s sees %s", p.Kind, v)
		}
	}
	if through != "" && !strings.Contains("\x00"+string(seen), "\x00"+through+"="+os.Getenv(through)) {
		t.Errorf("%s does not see %s", p.Kind, through)
	}
}
