package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// On Windows, all tests share a master on Linux, and each starts an agent of its own. scripts/windows and windows/selftest.ps1
// set MEZZO_TEST_MASTER to the master's address, and MEZZO_BIN to the folder with the programs.

// Role is the role of the frameworks of Cluster.Subscribe.
const Role = "windows"

// Site is the configuration of a test's agent.
type Site struct {
	// Agent is more attributes for the agent block, and Plugins are plugin blocks. They need no checksums.
	Agent, Plugins string
	// Resources replaces the usual ones.
	Resources string
	// Service runs the agent as a Windows service instead of in a console.
	Service bool
	// CommandLine runs the agent in a console as `mezzo agent` does, instead of with mezzo-agent.
	CommandLine bool
	// Bin is the folder with the programs of an agent in a console; empty for the usual one.
	Bin string
	// Env is more environment variables for an agent in a console.
	Env []string
	// WorkDir is the work_dir, relative to the agent's folder; empty for "work".
	WorkDir string
}

// Cluster is the master and a test's agent.
type Cluster struct {
	T       *testing.T
	Address string // of the master
	Agent   *Agent
}

// Start starts an agent and waits until it has registered. When the test ends, the agent ends its tasks and leaves the cluster.
func Start(t *testing.T, s Site) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Address: variable(t, "MEZZO_TEST_MASTER")}
	a := &Agent{T: t, Site: s, Name: "test-" + strings.ToLower(rand.Text()[:6]), Dir: Folder(t), Address: FreeAddress(t)}
	a.Config = Write(t, a.Dir, "agent.hcl", fmt.Sprintf(`agent {
  listen     = %q
  hostname   = %q
  masters    = [%q]
  work_dir   = %q
  insecure   = true
  resources  = %q
%s
}
%s`, a.Address, a.Name, c.Address, a.WorkDir(), cmp.Or(s.Resources, "cpus:4;mem:4096;disk:10000;ports:[31000-32000]"), s.Agent, s.Plugins))
	if s.Plugins != "" {
		if r := Command(t, "mezzod", "plugin", "lock", a.Config); r.Status != 0 {
			t.Fatal(r)
		}
	}
	if c.Agent = a; s.Service {
		a.install()
	}
	t.Cleanup(c.end)
	c.Restart()
	return c
}

// Restart starts the agent and waits until it has registered again.
func (c *Cluster) Restart() {
	c.T.Helper()
	before, _ := c.Listed()
	c.Agent.Start()
	Eventually(c.T, "the agent registers", func() error {
		if !c.Agent.Running() {
			c.T.Fatal("the agent has ended")
		}
		now, err := c.Listed()
		if err == nil && (!now.Active || max(now.Registered, now.Reregistered) <= max(before.Registered, before.Reregistered)) {
			err = errors.New("not yet")
		}
		return err
	})
}

// Listing is an agent in the master's /slaves.
type Listing struct {
	ID, Hostname string
	Active       bool
	Attributes   map[string]any
	Registered   float64 `json:"registered_time"`
	Reregistered float64 `json:"reregistered_time"`
}

// Listed returns what the master says about the agent, or the zero value if it doesn't know it.
func (c *Cluster) Listed() (found Listing, err error) {
	var list struct{ Slaves []Listing }
	err = GetJSON(c.Address, "/slaves", &list)
	for _, l := range list.Slaves {
		if l.Hostname == c.Agent.Name && !found.Active {
			found = l
		}
	}
	return found, err
}

// end marks the agent as gone, which makes it end its tasks and exit.
func (c *Cluster) end() {
	a := c.Agent
	defer func() {
		if log := a.Output(); c.T.Failed() {
			c.T.Logf("the agent's log ends:\n%s", log[max(0, len(log)-6000):])
		}
	}()
	defer func() { a.Kill() }()
	if l, _ := c.Listed(); l.ID != "" {
		if !a.Running() { // it may have left tasks behind
			c.Restart()
		}
		call := fmt.Sprintf(`{"type": "MARK_AGENT_GONE", "mark_agent_gone": {"agent_id": {"value": %q}}}`, l.ID)
		Ask(c.T, http.MethodPost, c.Address, "/api/v1", JSON.Media, []byte(call))
		a.Wait()
	}
}

// Subscribe subscribes a framework that gets only the offers of the test's agent. It's torn down when the test ends.
func (c *Cluster) Subscribe(options ...Option) *Framework {
	c.T.Helper()
	f := NewFramework(c.T, c, options...)
	f.Info.Roles = []string{Role}
	Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE, mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT)(f)
	f.Constraints = &scheduler.OfferConstraints{}
	err := JSON.Unmarshal(fmt.Appendf(nil, `{"role_constraints": {%q: {"groups": [{"attribute_constraints": [
		{"selector": {"pseudoattribute_type": "HOSTNAME"}, "predicate": {"text_equals": {"value": %q}}}]}]}}}`, Role, c.Agent.Name), f.Constraints)
	if err != nil {
		c.T.Fatal(err)
	}
	f.MustSubscribe()
	c.T.Cleanup(f.Teardown)
	return f
}

// Mezzo runs a `mezzo` command against the master.
func (c *Cluster) Mezzo(args ...string) Result {
	c.T.Helper()
	return Command(c.T, "mezzo", append([]string{"--master", c.Address}, args...)...)
}

// Command runs one of Mezzo's programs until it ends.
func Command(t *testing.T, program string, args ...string) Result {
	t.Helper()
	var out, errs bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), 2*Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, Path(t, program), args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &errs, Timeout
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return Result{out.String(), errs.String(), cmd.ProcessState.ExitCode()}
}

// Path returns the path of one of Mezzo's programs.
func Path(t *testing.T, program string) string {
	t.Helper()
	return filepath.Join(variable(t, "MEZZO_BIN"), program+".exe")
}

func variable(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Fatalf("%s is not set: run the tests with scripts/windows or windows/selftest.ps1", name)
	}
	return value
}

// Folder returns an empty folder with a short path without links. The test fails if something keeps it from being removed at the end.
func Folder(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp(cmp.Or(os.Getenv("SystemDrive"), "C:")+`\`, "mz")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Eventually(t, dir+" is removed", func() error { return os.RemoveAll(dir) }) })
	return dir
}
