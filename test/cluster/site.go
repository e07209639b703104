//go:build linux

package cluster

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Site is the configuration of a test's cluster. The zero value is a master and one agent with the three shipped plugins.
type Site struct {
	// Agents is the number of agents; 0 means 1.
	Agents int
	// Master and Agent are more attributes for those blocks.
	Master, Agent string
	// Resources are those of each agent; empty for DefaultResources.
	Resources string
	// Policies is the folder with the authorizer's policies; empty for a copy of the shipped ones.
	Policies string
	// SharedPolicies makes the authorizer follow the shared policies and teams.
	SharedPolicies bool
	// Permissions is a permissions file for the Python authorizer, which then replaces the shipped one.
	Permissions string
	// Plugins is the plugin_dir; empty for the shipped plugins.
	Plugins string
	// Allocator, Authorizer and Isolator are more attributes for the blocks of those plugins.
	Allocator, Authorizer, Isolator string
	// Isolators returns blocks of further isolators for the agents.
	Isolators func(c *Cluster) string
	// MasterPlugins returns blocks of further plugins for the master.
	MasterPlugins func(c *Cluster) string
	// AgentAuthorizer gives the agents an authorizer, too.
	AgentAuthorizer bool
	// NoAuthorizer leaves out authorizer-opa.
	NoAuthorizer bool
	// NoIsolator leaves out isolator-cgroups.
	NoIsolator bool
	// TLS gives the HTTP listeners of all daemons a certificate.
	TLS bool
	// ZooKeeper is the zk:// URL at which the leader is announced. It may be empty.
	ZooKeeper string
	// Operator is who the tests log in as.
	Operator Login
}

// MasterConfig returns the master's configuration file.
func (c *Cluster) MasterConfig() string {
	return fmt.Sprintf(`master {
  listen       = %q
  data_dir     = %q
  plugin_dir   = %q
%s
}
%s%s`, c.Address, filepath.Join(c.Dir, "master"), c.Site.Plugins, c.Site.Master,
		c.Plugin("allocator", "drf", c.Site.Allocator), c.authorizer()+c.announcer()+c.masterPlugins())
}

func (c *Cluster) masterPlugins() string {
	if c.Site.MasterPlugins == nil {
		return ""
	}
	return c.Site.MasterPlugins(c)
}

func (c *Cluster) announcer() string {
	if c.Site.ZooKeeper == "" {
		return ""
	}
	return c.Plugin("hook", "zookeeper", fmt.Sprintf("config {\n    url = %q\n  }", c.Site.ZooKeeper))
}

// authorizer returns the configuration block of the authorizer.
func (c *Cluster) authorizer() string {
	if c.Site.NoAuthorizer {
		return ""
	}
	if c.Site.Permissions != "" {
		return c.Plugin("authorizer", "python", fmt.Sprintf("config {\n    permissions = %q\n    interval = \"20ms\"\n  }", c.Site.Permissions))
	}
	settings := fmt.Sprintf("policies = %q", c.Site.Policies)
	if c.Site.SharedPolicies {
		settings += "\n    shared = true"
	}
	return c.Plugin("authorizer", "opa", c.Site.Authorizer+"\n  config {\n    "+settings+"\n  }")
}

// AgentConfig returns an agent's configuration file.
func (c *Cluster) AgentConfig(a *Agent) string {
	plugins := ""
	if c.Site.AgentAuthorizer {
		plugins = c.authorizer()
	}
	if !c.Site.NoIsolator {
		plugins += c.Plugin("isolator", "cgroups", c.Site.Isolator)
	}
	if c.Site.Isolators != nil {
		plugins += c.Site.Isolators(c)
	}
	return fmt.Sprintf(`agent {
  listen     = %q
  masters    = [%q]
  work_dir   = %q
  plugin_dir = %q
  resources  = %q
%s
}
%s`, a.Address, c.Address, a.WorkDir(), c.Site.Plugins, c.Site.Resources, c.Site.Agent, plugins)
}

// Plugin returns the configuration block of a plugin, with its checksum.
func (c *Cluster) Plugin(kind, name, more string) string {
	return fmt.Sprintf("plugin %q %q {\n  sha256 = %q\n  %s\n}\n", kind, name, Checksum(c.T, filepath.Join(c.Site.Plugins, kind+"-"+name)), more)
}

// Checksum returns the SHA-256 of a file in hexadecimal.
func Checksum(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// MasterRuntime returns the folder below /run where the master keeps its sockets.
func (c *Cluster) MasterRuntime() string {
	name := sha256.Sum256([]byte(filepath.Join(c.Dir, "master")))
	return fmt.Sprintf("/run/mezzo/master-%x", name[:6])
}

func copyFolder(t *testing.T, from, to string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}
