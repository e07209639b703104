//go:build linux

package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func TestRun(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	for _, one := range []struct {
		args           []string
		status         int
		stdout, stderr string
	}{
		{[]string{"--", "echo to stdout; echo to stderr >&2"}, 0, "to stdout\n", "to stderr\n"},
		{[]string{"--", "exit 7"}, 7, "", ""},
		{[]string{"--", "nosuch", "arg"}, 1, "", "nosuch"},
		{[]string{"--", "kill -TERM $$"}, 143, "", ""},
		{[]string{"--env", "N=a b", "--cpus", "0.2", "--mem", "64", "--", "echo $N"}, 0, "a b\n", ""},
		{[]string{"--", "/bin/echo", "two  words", "$N"}, 0, "two  words $N\n", ""},
		{[]string{"--user", "nobody", "--", "id -un"}, 0, "nobody\n", ""},
		{[]string{"--uri", filepath.Join(cluster.Suite.Root, "README.md"), "--", "head -n 1 README.md"}, 0, "# Mezzo\n", ""},
		{[]string{"--uri", "/no/such/file", "--", "true"}, 125, "", "/no/such/file"},
		{[]string{"--timeout", "1s", "--", "sleep 1000"}, 125, "", "longer than --timeout"},
		{[]string{"--mem", "40", "--", `x=$(head -c 200000000 /dev/zero | tr '\0' x); echo ${#x}`}, 125, "", "emory"},
	} {
		r := c.Mezzo(append([]string{"run"}, one.args...)...)
		if r.Status != one.status || r.Stdout != one.stdout || !strings.Contains(r.Stderr, one.stderr) {
			t.Errorf("run %q: want exit status %d: %s", one.args, one.status, r)
		}
	}
	mustSay(t, c.Mezzo("run"), 2, "arg")
	mustSay(t, c.Mezzo("run", "--env", "novalue", "--", "true"), 2, "NAME=VALUE")
	mustSay(t, c.Mezzo("run", "--cpus", "NaN", "--", "true"), 2, "--cpus")
	mustSay(t, c.Mezzo("run", "--mem", "1e300", "--", "true"), 2, "--mem")
	mustSay(t, c.Mezzo("run", "--cpus", "lots", "--", "true"), 2, "--cpus", "lots")
	mustSay(t, c.Mezzo("run", "--role", "a//b", "--", "true"), 125, "a//b", "two adjacent slashes")
	nobody := cluster.FreeAddress(t)
	mustSay(t, cluster.Command(t, "mezzo", "run", "--master", nobody, "--", "true"), 125, "no master answers at "+nobody, "pass --master")
}

// If the address belongs to something other than a master, the error says so.
func TestWrongAddress(t *testing.T) {
	t.Parallel()
	link := cluster.FreeAddress(t)
	c := cluster.Start(t, cluster.Site{Master: fmt.Sprintf("  insecure = true\n  agent_listen = %q", link), Agent: "  insecure = true"})
	for address, says := range map[string]string{
		c.Agents[0].Address: "this is an agent", link: "isn't an HTTP server", "https://" + c.Address: "it uses HTTP, not HTTPS",
	} {
		mustSay(t, cluster.Command(t, "mezzo", "ps", "--master", address), 1, says)
		mustSay(t, cluster.Command(t, "mezzo", "run", "--master", address, "--", "true"), 125, says)
	}
	// A master among others is found all the same.
	if r := cluster.Command(t, "mezzo", "ps", "--master", c.Agents[0].Address+","+c.Address); r.Status != 0 || !strings.Contains(r.Stdout, "No tasks are running") {
		t.Errorf("ps: %s", r)
	}
	mustSay(t, c.Mezzo("logs", "-f", "nothing"), 1, `task "nothing": not found`)
}

// runUntil begins `mezzo run` and returns when its first line is there.
func runUntil(c *cluster.Cluster, t *testing.T, line, command string) (*exec.Cmd, io.Closer) {
	t.Helper()
	cmd := exec.Command(filepath.Join(cluster.Suite.Bin, "mezzo"), "run", "--master", c.Address, "--", command)
	cmd.Env = cluster.Environment()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if got, err := bufio.NewReader(out).ReadString('\n'); err != nil || got != line+"\n" {
		t.Errorf("its first line: %q %v", got, err)
	}
	return cmd, out
}

// Output appears while the task runs, and Ctrl-C kills the task.
func TestRunInterrupted(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	cmd, _ := runUntil(c, t, "begun", "echo begun; sleep 100000; echo never")
	var sleeps []leak.Process
	cluster.Eventually(t, "the task sleeps", func() error {
		if sleeps = descendants(t, c.Agents[0].PID(), "sleep 100000"); len(sleeps) != 1 {
			return errNotYet(fmt.Sprint(sleeps))
		}
		return nil
	})
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	if status := cmd.ProcessState.ExitCode(); status != 130 {
		t.Errorf("the exit status is %d", status)
	}
	gone(t, pidsOf(sleeps))
	if r := c.Mezzo("ps"); r.Status != 0 || !strings.Contains(r.Stdout, "No tasks are running") {
		t.Errorf("ps: %s", r)
	}
}

// If the reader of the output ends, as head does, the task is killed.
func TestRunNotRead(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	cmd, out := runUntil(c, t, "more", "while :; do echo more; sleep 0.1; done")
	out.Close()
	_ = cmd.Wait()
	if status := cmd.ProcessState.ExitCode(); status != 141 {
		t.Errorf("the exit status is %d", status)
	}
	if r := c.Mezzo("ps"); r.Status != 0 || !strings.Contains(r.Stdout, "No tasks are running") {
		t.Errorf("ps: %s", r)
	}
}

// Commands fail if they can't write their output.
func TestOutputNotWritten(t *testing.T) {
	t.Parallel()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	drf := filepath.Join(cluster.Suite.Bin, "allocator-drf")
	for _, args := range [][]string{{"version"}, {"version", "-o", "json"}, {"plugin", "inspect", drf}} {
		cmd := exec.Command(filepath.Join(cluster.Suite.Bin, "mezzo"), args...)
		cmd.Stdout = full
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _ = cmd.Wait(); cmd.ProcessState.ExitCode() != 1 {
			t.Errorf("%v with a full disk: %s", args, cmd.ProcessState)
		}
	}
}

// Commands end quietly if nobody reads their output.
func TestOutputNotRead(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"version"}, {"plugin", "inspect", filepath.Join(cluster.Suite.Bin, "allocator-drf")},
		{"policy", "explain", "../../configs/policies", "--principal", "web", "--action", "run_task", "--user", "root"},
	} {
		read, write, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		read.Close()
		var stderr bytes.Buffer
		cmd := exec.Command(filepath.Join(cluster.Suite.Bin, "mezzo"), args...)
		cmd.Stdout, cmd.Stderr = write, &stderr
		cmd.Env = append(cluster.Environment(), "TMPDIR="+shortDir(t)) // which is to be empty in the end
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		write.Close()
		_ = cmd.Wait()
		complaint := strings.TrimPrefix(stderr.String(), "Evaluating policies...\n") // progress, on a busy machine
		if cmd.ProcessState.ExitCode() != 141 || complaint != "" {
			t.Errorf("%v: %s, %s", args, cmd.ProcessState, &stderr)
		}
	}
}

// `mezzo run` ends if the master and the agent lose its task.
func TestRunReportsLostTask(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	a := c.Agents[0]
	a.Signal(syscall.SIGSTOP)
	var out bytes.Buffer
	cmd := exec.Command(filepath.Join(cluster.Suite.Bin, "mezzo"), "run", "--master", c.Address, "--", "true")
	cmd.Env, cmd.Stderr = cluster.Environment(), &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait()
	}()
	cluster.Eventually(t, "the master has launched it", func() error {
		if r := c.Mezzo("ps", "--output", "json"); !strings.Contains(r.Stdout, "TASK_STAGING") {
			return errNotYet(r.Stdout)
		}
		return nil
	})
	a.Kill()
	c.Master.Kill()
	c.Master.Start()
	a.Start()
	select {
	case <-ended:
	case <-time.After(cluster.Timeout):
		_ = cmd.Process.Kill()
		t.Fatal("it waits for ever")
	}
	if status := cmd.ProcessState.ExitCode(); status != 125 || !strings.Contains(out.String(), "Task is unknown to the agent") {
		t.Errorf("the exit status is %d: %s", status, &out)
	}
}

func TestLists(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `attributes = { rack = "r7" }`})
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Sleeper("runs"), cluster.Shell("ended", "exit 3"))
	f.Await("runs", mesos.TaskState_TASK_RUNNING)
	f.End("ended", "STARTING RUNNING FAILED")
	for _, one := range []struct {
		args      []string
		want, not string
	}{
		{[]string{"ps"}, "runs", "ended"},
		{[]string{"ps", "--all"}, "FAILED", ""},
		{[]string{"ps", "--all"}, "RUNNING", ""},
		{[]string{"agents"}, "rack:r7", ""},
		{[]string{"agents"}, "0.1/4", ""},
		{[]string{"frameworks", "-o", "wide"}, f.ID.GetValue(), ""},
		{[]string{"plugin", "list"}, "drf", "cgroups"},
		{[]string{"plugin", "list", "--agent", c.Agents[0].Address}, "cgroups", "drf"},
		{[]string{"wait", "--agents", "1"}, "ready", ""},
		{[]string{"--help"}, "Exit codes", ""},
		{[]string{"run", "--help"}, "Ctrl-C", ""},
		{[]string{"exec", "--help"}, "and limits.\nThe command ends", ""}, // wrapped, which only mezzod does
		{[]string{"version"}, "MEZZO", ""},
	} {
		r := c.Mezzo(one.args...)
		if r.Status != 0 || !strings.Contains(r.Stdout, one.want) || one.not != "" && strings.Contains(r.Stdout, one.not) {
			t.Errorf("%v: want %q and not %q: %s", one.args, one.want, one.not, r)
		}
	}
	checkJSON(t, c, f)
	mustSay(t, c.Mezzo("rn"), 2, `did you mean "run"`)
	mustSay(t, c.Mezzo("agnets"), 2, "agnets", `did you mean "agents"`)
	mustSay(t, c.Mezzo("plugin", "lst"), 2, "lst", `did you mean "list"`)
	mustSay(t, c.Mezzo("ps", "--no-such-flag"), 2, "no-such-flag")
	mustSay(t, c.Mezzo("ps", "--output", "yaml"), 2, "yaml")
	mustSay(t, c.Mezzo("logs"), 2, "logs")
	mustSay(t, c.Mezzo("wait", "--agents", "9", "--timeout", "3s"), 1, "1 of 9")
	nobody := cluster.FreeAddress(t)
	mustSay(t, cluster.Command(t, "mezzo", "ps", "--master", nobody), 1, nobody)
}

// checkJSON looks at what scripts get.
func checkJSON(t *testing.T, c *cluster.Cluster, f *cluster.Framework) {
	t.Helper()
	tasks := decode[[]struct {
		ID, State, Framework, Agent string
		CPUs, Mem                   float64
	}](t, c.Mezzo("ps", "--all", "--output", "json").Stdout)
	states := map[string]string{}
	for _, task := range tasks {
		states[task.ID] = task.State
		if task.CPUs != 0.1 || task.Mem != 32 || task.Framework != f.ID.GetValue() {
			t.Errorf("ps has %+v", task)
		}
	}
	if len(states) != 2 || states["runs"] != "TASK_RUNNING" || states["ended"] != "TASK_FAILED" {
		t.Errorf("ps has %v", states)
	}
	agents := decode[[]struct {
		Active           bool
		Total, Allocated map[string]float64
		Attributes       map[string]string
	}](t, c.Mezzo("agents", "-o", "json").Stdout)
	if len(agents) != 1 || !agents[0].Active || agents[0].Total["cpus"] != 4 || agents[0].Allocated["cpus"] != 0.1 || agents[0].Attributes["rack"] != "r7" {
		t.Errorf("agents has %+v", agents)
	}
	if frameworks := decode[[]map[string]any](t, c.Mezzo("frameworks", "-o", "json").Stdout); len(frameworks) != 1 || frameworks[0]["id"] != f.ID.GetValue() {
		t.Errorf("frameworks has %v", frameworks)
	}
	if p := decode[pluginStatus](t, c.Mezzo("plugin", "reload", "allocator", "drf", "-o", "json").Stdout); p.Name != "drf" || p.State != "ready" {
		t.Errorf("plugin reload has %+v", p)
	}
	if plugins := decode[[]pluginStatus](t, c.Mezzo("plugin", "list", "-o", "json").Stdout); len(plugins) != 2 || plugins[0].State != "ready" {
		t.Errorf("plugin list has %+v", plugins)
	}
}

func TestPluginInspectAndVerify(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"allocator-drf": "fairness_exclude", "authorizer-opa": "policies", "isolator-cgroups": "config {"} {
		binary := filepath.Join(cluster.Suite.Bin, name)
		kind, instance, _ := strings.Cut(name, "-")
		r := cluster.Command(t, "mezzo", "plugin", "inspect", binary)
		if r.Status != 0 || !strings.Contains(r.Stdout, want) || !strings.Contains(r.Stdout, `plugin "`+kind+`" "`+instance+`"`) || !strings.Contains(r.Stdout, cluster.Checksum(t, binary)) {
			t.Errorf("inspect %s: %s", name, r)
		}
		said := decode[struct {
			Name, SHA256 string
			Schema       map[string]any
		}](t, cluster.Command(t, "mezzo", "plugin", "inspect", "-o", "json", binary).Stdout)
		if said.Name != instance || said.SHA256 != cluster.Checksum(t, binary) || said.Schema == nil {
			t.Errorf("inspect %s as JSON: %+v", name, said)
		}
	}
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "inspect", "/bin/true"), 1, "/bin/true")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "inspect", "/no/such/file"), 1, "/no/such/file")
	if r := cluster.Command(t, "mezzo", "plugin", "verify", filepath.Join(cluster.Suite.Bin, "isolator-cgroups")); r.Status != 0 || !strings.Contains(r.Stdout, "kill and recover") && !strings.Contains(r.Stderr, "kill and recover") {
		t.Errorf("verify: %s", r)
	}
	if r := cluster.Command(t, "mezzo", "plugin", "verify", "/bin/true"); r.Status != 1 {
		t.Errorf("verify of what is no plugin: %s", r)
	}
}
