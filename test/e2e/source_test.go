//go:build linux

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// sourced is a cluster whose agent fetches the hook plugin "site". It starts with version 0.1.0 from a registry.
type sourced struct {
	*cluster.Cluster
	agent    *cluster.Agent
	registry *cluster.Registry
	vendor   *cluster.Vendor
	source   string
}

func startSourced(t *testing.T, site cluster.Site, r *cluster.Registry) *sourced {
	t.Helper()
	c := cluster.New(t, site)
	s := &sourced{Cluster: c, agent: c.Agents[0], registry: r, vendor: cluster.NewVendor(t), source: r.Address + "/acme/hook-site"}
	s.vendor.Publish(t, s.source, "0.1.0", siteVersion(t, "0.1.0"), riscvVersion(t, "0.1.0"))
	locks(t, s.configure(s.source, "0.1.0", ""))
	c.Start()
	return s
}

// configure writes the agent's configuration, and returns its path.
func (s *sourced) configure(source, version, more string) string {
	block := sourceBlock(source, version, s.vendor.Key, fmt.Sprintf("config { env = { SITE = %q } }\n  %s", version, more))
	return cluster.Write(s.T, s.agent.Dir, "agent.hcl", s.AgentConfig(s.agent)+block)
}

func (s *sourced) reload() cluster.Result {
	return s.Mezzo("plugin", "reload", "--agent", s.agent.Address, "hook", "site")
}

// runs checks that the given version of the plugin is running, and that tasks see that version in $SITE.
func (s *sourced) runs(version string) pluginStatus {
	s.T.Helper()
	now := ready(s.T, s.agent.Address, "hook", 0)
	if r := s.Mezzo("run", "--", "echo $SITE"); now.Version != version || r.Stdout != version+"\n" {
		s.T.Fatalf("want version %s, got %+v: %s", version, now, r)
	}
	return now
}

// The agent verifies what it fetches. If it refuses a version, the old process keeps running.
func TestSourceRefused(t *testing.T) {
	t.Parallel()
	s := startSourced(t, cluster.Site{}, cluster.StartRegistry(t))
	old := s.runs("0.1.0")
	refused := func(want ...string) {
		t.Helper()
		mustSay(t, s.reload(), 1, append(want, `hook "site"`, "its process is unchanged")...)
		if now, err := plugin(s.agent.Address, "hook"); err != nil || now.PID != old.PID || now.State != "ready" {
			t.Fatalf("%s: %+v, %v", want, now, err)
		}
	}
	next, riscv := siteVersion(t, "0.2.0"), riscvVersion(t, "0.2.0")
	s.vendor.Publish(t, s.source, "0.2.0", next)
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "copy", s.source+":0.2.0", s.Dir+"/hook-site"), 0)
	config := s.configure(s.source, "0.2.0", "")
	refused("version 0.2.0 isn't in the lock file")
	locks(t, config)

	untag(t, s.registry, "0.2.0")
	refused("there is no such version")
	cluster.NewVendor(t).Publish(t, s.source, "0.2.0", next)
	refused("wrong signature", "isn't in trusted_keys")
	untag(t, s.registry, "0.2.0")
	s.vendor.Publish(t, s.source, "0.2.0", "--describe", next, riscv)
	refused("the tag has moved")

	s.configure(s.Dir+"/hook-site", "0.2.0", "")
	touched(t, filepath.Join(s.Dir, "hook-site/0.2.0/linux-"+filepath.Base(thisPlatform)))
	refused("but the vendor has signed " + cluster.Checksum(t, next))

	if err := os.Remove(filepath.Join(s.agent.Dir, "agent.lock.json")); err != nil {
		t.Fatal(err)
	}
	locks(t, s.configure(s.source, "0.2.0", ""))
	refused("there is no build for " + thisPlatform + ", only for linux/riscv64")
	s.registry.Stop()
	refused(s.registry.Address, "connection refused")
	s.runs("0.1.0")
}

// The cached program starts without the registry, and only if it's intact.
func TestSourceCached(t *testing.T) {
	t.Parallel()
	s := startSourced(t, cluster.Site{}, cluster.StartRegistry(t))
	cached := filepath.Join(s.agent.WorkDir(), "plugins/.programs/hook-site/0.1.0/linux-"+filepath.Base(thisPlatform))
	intact := cluster.Checksum(t, cached)
	touched(t, cached)
	mustSay(t, s.reload(), 0)
	if cluster.Checksum(t, cached) != intact {
		t.Error("the damaged program wasn't fetched again")
	}
	s.registry.Stop()
	s.agent.End(syscall.SIGTERM)
	locks(t, s.agent.Config) // a package upgrade also runs `mezzo plugin lock`
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", s.agent.Config), 0)
	s.Restart(s.agent)
	s.runs("0.1.0")

	if err := os.RemoveAll(filepath.Dir(cached)); err != nil {
		t.Fatal(err)
	}
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", s.agent.Config), 1, `hook "site"`, s.source+":0.1.0", "connection refused")
}

// The agent can fetch a plugin from a mirror or a folder instead of the registry, and the lock file doesn't have to change.
func TestSourceWithoutInternet(t *testing.T) {
	t.Parallel()
	r, mirror, folder := cluster.StartRegistry(t), cluster.StartRegistry(t), t.TempDir()
	// The mirror doesn't have the first version, so that comes from the registry.
	s := startSourced(t, cluster.Site{Agent: fmt.Sprintf("images { mirrors = { %q = %q } }", r.Address, mirror.Address)}, r)
	lockFiles := map[string]string{}
	for version, to := range map[string]string{"0.2.0": mirror.Address + "/acme/hook-site", "0.3.0": folder} {
		s.vendor.Publish(t, s.source, version, siteVersion(t, version))
		lockFiles[version] = fileText(t, locks(t, s.configure(s.source, version, "")))
		mustSay(t, cluster.Command(t, "mezzo", "plugin", "copy", s.source+":"+version, to), 0)
	}
	r.Stop()
	for version, source := range map[string]string{"0.2.0": s.source, "0.3.0": folder} {
		s.configure(source, version, "")
		cluster.Write(t, s.agent.Dir, "agent.lock.json", lockFiles[version])
		mustSay(t, s.reload(), 0)
		s.runs(version)
	}
}

// While a reload waits for a registry, the old version still restarts after a crash.
func TestSourceHangs(t *testing.T) {
	t.Parallel()
	s := startSourced(t, cluster.Site{}, cluster.StartRegistry(t))
	s.vendor.Publish(t, s.source, "0.2.0", siteVersion(t, "0.2.0"))
	locks(t, s.configure(s.source, "0.2.0", ""))
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	s.configure(silent.Addr().String()+"/acme/hook-site", "0.2.0", "registry { download_attempts = 1 }")
	old, reloaded := s.runs("0.1.0"), make(chan cluster.Result, 1)
	go func() {
		reloaded <- s.reload()
		_ = silent.Close() // unblock Accept in case the agent never connects
	}()
	conn, err := silent.Accept()
	if err != nil {
		t.Fatal(err, <-reloaded)
	}
	defer conn.Close()
	old.send(t, syscall.SIGKILL)
	ready(t, s.agent.Address, "hook", old.PID)
	_, _ = silent.Close(), conn.Close()
	mustSay(t, <-reloaded, 1, "its process is unchanged", silent.Addr().String())
	s.runs("0.1.0")
}

// followShipping runs the steps in a section of a guide, in dir and for the first agent. oldnew holds pairs of old and
// new text to replace in those steps.
func followShipping(t *testing.T, c *cluster.Cluster, dir, guide, heading string, oldnew ...string) {
	t.Helper()
	a := c.Agents[0]
	local := strings.NewReplacer(append(oldnew, "/etc/mezzo/agent.hcl", a.Config)...)
	for _, s := range steps(t, guide, heading) {
		text, restart := strings.CutSuffix(local.Replace(s.text), "systemctl restart mezzo-agent\n")
		if s.file != "" {
			cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a)+text)
		} else if out := c.Script(t, dir, text); s.output != "" && out != local.Replace(s.output) {
			t.Errorf("the guide says\n%s\nbut the output is\n%s", s.output, out)
		}
		if restart {
			a.End(syscall.SIGTERM)
			c.Restart(a)
		}
	}
}

// The commands for publishing, installing and copying in docs/plugins.md, docs/manual-settings.md and docs/extensions.md work.
func TestShippingGuide(t *testing.T) {
	t.Parallel()
	c, dir := cluster.Start(t, cluster.Site{}), t.TempDir()
	hosts := []string{"registry.example.com", cluster.StartRegistry(t).Address, "mirror.example.com", cluster.StartRegistry(t).Address}
	c.Script(t, dir, fmt.Sprintf("mkdir dist; cp %s/hook-site dist/own; cp %s dist/riscv64", cluster.Suite.Bin, riscvVersion(t, "0.1.0")))
	followShipping(t, c, dir, "docs/plugins.md", "Ship a plugin", hosts...)
	key := strings.Split(fileText(t, filepath.Join(dir, "acme.pub")), "\n")[1]
	followShipping(t, c, dir, "docs/manual-settings.md", "Install a plugin from a source", append(hosts, "RW...", key)...)
	if now := ready(t, c.Agents[0].Address, "hook", 0); now.Version != "0.1.0" {
		t.Errorf("%+v", now)
	}
	followShipping(t, c, dir, "docs/extensions.md", "Work without internet access", hosts...)
	// A vendor can test a new build against the same plugin block that operators have in their configuration.
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "verify", "--config", c.Agents[0].Config, filepath.Join(cluster.Suite.Bin, "hook-site")), 0)
}
