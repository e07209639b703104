//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/leak"
)

// Cluster is a master and its agents, each in its own process.
type Cluster struct {
	T       *testing.T
	Site    Site
	Dir     string // the cluster's own folder
	Address string // of the master's HTTP listener
	Master  *Daemon
	Agents  []*Agent

	masters []string // the addresses of all masters, if there are several
}

// Agent is an agent's process, with its folder and address.
type Agent struct {
	*Daemon
	Dir     string // the agent's own folder
	Address string // of the HTTP listener
	Config  string // the configuration file's path
}

// DefaultResources are what an agent has unless the Site says otherwise.
const DefaultResources = "cpus:4;mem:4096;disk:10000;ports:[31000-32000]"

// New configures a cluster without starting it.
func New(t *testing.T, s Site) *Cluster {
	t.Helper()
	s.Agents = max(s.Agents, 1)
	if s.Resources == "" {
		s.Resources = DefaultResources
	}
	if s.Plugins == "" {
		s.Plugins = Suite.Bin
	}
	c := &Cluster{T: t, Site: s, Dir: t.TempDir(), Address: FreeAddress(t)}
	if c.Site.Policies == "" && !s.NoAuthorizer {
		c.Site.Policies = filepath.Join(c.Dir, "policies")
		copyFolder(t, filepath.Join(Suite.Root, "configs", "policies"), c.Site.Policies)
	}
	if s.TLS {
		c.useTLS()
	}
	config := Write(t, c.Dir, "master.hcl", c.MasterConfig())
	c.Master = NewDaemon(t, "master", c.Dir, "master", config)
	for i := range s.Agents {
		c.Agents = append(c.Agents, c.newAgent(i))
	}
	return c
}

// Start starts a cluster and waits until its agents have registered. The cluster stops when the test ends.
func Start(t *testing.T, s Site) *Cluster {
	t.Helper()
	c := New(t, s)
	c.Start()
	return c
}

// Start starts a cluster that was made with New; see the function Start.
func (c *Cluster) Start() {
	c.T.Helper()
	c.T.Cleanup(c.Stop)
	c.Master.Start()
	for _, a := range c.Agents {
		a.Start()
	}
	c.Wait()
}

// Wait waits until all agents are registered and active.
func (c *Cluster) Wait() {
	c.T.Helper()
	r := c.Mezzo("wait", "--timeout", Timeout.String(), "--agents", fmt.Sprint(len(c.Agents)), "--process", fmt.Sprint(c.Master.PID()))
	if r.Status != 0 {
		// Each daemon's log is printed when the test ends, but the summary of a test run has only the first lines of this message.
		c.T.Fatalf("the cluster did not come up: %s; the master has logged:\n%s", strings.TrimSpace(r.Stderr), tail(c.Master.Output(), 500))
	}
}

// Mezzo runs a `mezzo` command against this cluster, as the site's operator.
func (c *Cluster) Mezzo(args ...string) Result {
	c.T.Helper()
	return c.MezzoAs(c.Site.Operator, args...)
}

// MezzoAs runs a `mezzo` command against this cluster with somebody's credentials.
func (c *Cluster) MezzoAs(who Login, args ...string) Result {
	c.T.Helper()
	global := []string{"--master", c.Address}
	if c.Site.TLS {
		global = append(global, "--ca-file", filepath.Join(c.certificates(), "ca.pem"))
	}
	if who.Principal != "" {
		global = append(global, "--principal", who.Principal, "--secret-file", Write(c.T, c.T.TempDir(), "secret", who.Secret+"\n"))
	}
	return Command(c.T, "mezzo", append(global, args...)...)
}

func (c *Cluster) newAgent(i int) *Agent {
	a := &Agent{Dir: filepath.Join(c.Dir, fmt.Sprintf("agent%d", i)), Address: FreeAddress(c.T)}
	if err := os.Mkdir(a.Dir, 0o755); err != nil {
		c.T.Fatal(err)
	}
	if c.Site.TLS {
		c.secure(a.Address)
	}
	a.Config = Write(c.T, a.Dir, "agent.hcl", c.AgentConfig(a))
	a.Daemon = NewDaemon(c.T, filepath.Base(a.Dir), c.Dir, "agent", a.Config)
	return a
}

// WorkDir returns the agent's work_dir.
func (a *Agent) WorkDir() string { return filepath.Join(a.Dir, "work") }

var instancePattern = regexp.MustCompile(`instance=([0-9a-f]{16})`)

// Instance returns the random id that is part of the names of everything the agent creates on the machine. It's empty
// if the agent never started.
func (a *Agent) Instance() string {
	if m := instancePattern.FindStringSubmatch(a.Output()); m != nil {
		return m[1]
	}
	return ""
}

// CgroupRoots returns the folders of the agent's cgroups: one for each controller with cgroups v1.
func (a *Agent) CgroupRoots() []string {
	if a.Instance() == "" {
		return nil
	}
	roots, _ := filepath.Glob("/sys/fs/cgroup/*/mezzo/" + a.Instance())
	unified, _ := filepath.Glob("/sys/fs/cgroup/mezzo/" + a.Instance())
	return append(roots, unified...)
}

// Cgroups returns the folders of a container's cgroups. One of them is in its principal's cgroup.
func (a *Agent) Cgroups(id string) []string {
	var out []string
	for _, root := range a.CgroupRoots() {
		for _, pattern := range []string{root + "/", root + "/principal@*/"} {
			if found, _ := filepath.Glob(pattern + id); id != "" {
				out = append(out, found...)
			}
		}
	}
	return out
}

// Restart starts an agent that has ended and waits until it has registered again.
func (c *Cluster) Restart(a *Agent) {
	c.T.Helper()
	before := c.Registered(a)
	a.Start()
	Eventually(c.T, a.Name+" registers again", func() error {
		if now := c.Registered(a); now <= before {
			return fmt.Errorf("registered at %f, before the restart at %f", now, before)
		}
		return nil
	})
}

// Slaves is the part of the master's /slaves that the tests read.
type Slaves struct {
	Slaves []struct {
		ID           string  `json:"id"`
		Active       bool    `json:"active"`
		Refusal      string  `json:"refusal"`
		Port         int     `json:"port"`
		Registered   float64 `json:"registered_time"`
		Reregistered float64 `json:"reregistered_time"`
	} `json:"slaves"`
}

// Registered returns when an agent last registered, or 0 while it's neither active nor refusing tasks.
func (c *Cluster) Registered(a *Agent) float64 {
	var list Slaves
	if c.Get("/slaves", &list) != nil {
		return 0
	}
	for _, s := range list.Slaves {
		if (s.Active || s.Refusal != "") && strings.HasSuffix(a.Address, fmt.Sprintf(":%d", s.Port)) {
			return max(s.Registered, s.Reregistered)
		}
	}
	return 0
}

// Get reads a JSON document from the master, as the site's operator.
func (c *Cluster) Get(path string, into any) error {
	return GetJSON(c.Address, path, into, c.Site.Operator.Header()...)
}

// Stop ends the cluster and checks that it leaves nothing behind.
func (c *Cluster) Stop() {
	c.T.Helper()
	c.End()
	for _, a := range c.Agents {
		c.CheckNothingLeft(a)
	}
	if dir := c.MasterRuntime(); Exists(dir) {
		c.T.Errorf("the master has left %s", dir)
	}
}

// End ends the agents with their tasks, then the master.
func (c *Cluster) End() {
	c.T.Helper()
	for _, a := range c.Agents {
		if cmd, _ := a.process(); cmd == nil {
			continue
		}
		restarted := !a.Running()
		if restarted { // it may have left tasks behind
			a.Start()
		}
		_, done := a.process()
		Eventually(c.T, a.Name+" is up", func() error {
			select {
			case <-done:
				return nil
			default:
				return GetJSON(a.Address, "/state", nil, c.Site.Operator.Header()...)
			}
		})
		switch {
		case a.Running() && restarted: // it exits with an error if the master has marked it gone
			cmd, _ := a.process()
			_ = cmd.Process.Signal(syscall.SIGUSR1)
			a.Wait()
		case a.Running():
			a.End(syscall.SIGUSR1)
		}
	}
	if c.Master.Running() {
		c.Master.End(syscall.SIGTERM)
	}
}

// CheckNothingLeft fails the test if an agent has left cgroups, mounts, runtime files or processes.
func (c *Cluster) CheckNothingLeft(a *Agent) {
	c.T.Helper()
	if a.Instance() != "" {
		left, _ := filepath.Glob("/sys/fs/cgroup/*/mezzo/" + a.Instance() + "*")
		for _, g := range append(left, a.CgroupRoots()...) {
			c.T.Errorf("%s has left the cgroup %s", a.Name, g)
		}
	}
	if a.Instance() != "" {
		left, _ := filepath.Glob("/run/mezzo/" + a.Instance() + "*")
		for _, f := range left {
			c.T.Errorf("%s has left %s", a.Name, f)
		}
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		c.T.Error(err)
	}
	if strings.Contains(string(mounts), c.Dir) {
		c.T.Errorf("something is still mounted in %s:\n%s", c.Dir, mounts)
	}
	all, err := leak.Descendants(1) // including processes whose parents have ended
	if err != nil {
		c.T.Error(err)
	}
	for _, p := range all {
		if dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", p.PID)); err == nil && strings.HasPrefix(dir, a.Dir) {
			c.T.Errorf("%s has left the process %s", a.Name, p)
		}
	}
}
