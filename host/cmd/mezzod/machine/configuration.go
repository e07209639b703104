package machine

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginlock"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

// authorizer is the name of the authorizer plugin in the defaults. It owns the shared policies.
const authorizer = "opa"

// In these templates, each $NAME is replaced with an HCL value.
const (
	masterFile = `# This machine's master. You can edit this file; then restart the master.
# $RESTART
master {
  listen       = $MASTER
  agent_listen = $LINK
  raft_listen  = $RAFT
  data_dir     = $MASTER_DATA

  # Whoever has this key controls the cluster. Only the masters' machines have it.
  raft_key_file = $KEY
  join_key_file = $KEY

  tls {
    cert_file = $TLS_CERT
    key_file  = $TLS_KEY
    ca_file   = $TLS_CA
    renew     = true
  }

  # Accepts the logins of "mezzo user", and the job schedulers.
  authentication "shared" {
    scheduler_key_file = $KEY
  }
}
`

	agentFile = `# This machine's agent. You can edit this file; then restart the agent.
# $RESTART
agent {
  listen   = $AGENT
  work_dir = $AGENT_DATA
  $OFFER

  # The agent learns of other masters by itself. It keeps its certificate in work_dir, and renews it.
  masters  = $MASTERS
  enrolled = true

  # Asks the masters who a client is.
  authentication "master" {}
}
`

	endpointBlock = `
# Other machines send their containers' encrypted traffic to this UDP port.
plugin "isolator" "cluster" {
  config {
    endpoint = $TUNNEL
  }
}
`

	jobsFile = `# This machine's job scheduler. You can edit this file; then restart the scheduler.
# $RESTART
listen      = $JOBS
raft_listen = $GROUP
masters     = $MASTERS
data_dir    = $JOBS_DATA

# The master on this machine renews these files.
cert_file = $TLS_CERT
key_file  = $TLS_KEY
ca_file   = $TLS_CA

# With this key, the scheduler gets the teams and the list of schedulers from the masters.
cluster_key_file = $KEY
raft_key_file    = $KEY

# Encrypts the secrets in data_dir and in backups.
encryption_key_file = $KEY
`
)

func hasContainers() bool { return runtime.GOOS == "linux" && isRoot() }

// render returns a daemon's own file.
func (m *Machine) render(r *record, d daemon) []byte {
	return append([]byte(clusterfile.ShortHeader), m.renderSettings(r, d)...)
}

func (m *Machine) renderSettings(r *record, d daemon) []byte {
	text := map[daemon]string{master: masterFile, agent: agentFile, scheduler: jobsFile}[d]
	if d == agent && r.hasNetwork() && r.AgentOnNetwork {
		text += endpointBlock
	}
	if offer(r) == "" {
		text = strings.Replace(text, "  $OFFER\n", "", 1)
	}
	values := m.values(r)
	values["RESTART"] = m.howToRestart(d)
	return hclwrite.Format([]byte(os.Expand(text, func(name string) string { return values[name] })))
}

func (m *Machine) howToRestart(d daemon) string {
	if m.installed() && hasSystemd() {
		return `To do that, run "systemctl restart ` + d.unit() + `".`
	}
	return `To do that, stop the command "mezzo cluster", and run it again. Tasks keep running.`
}

func (m *Machine) values(r *record) map[string]string {
	values := map[string]string{"MASTERS": literal(listOf(r.Masters)), "OFFER": offer(r)}
	for name, text := range map[string]string{
		"TUNNEL": r.at(tunnelPort),
		"MASTER": r.at(masterPort), "AGENT": r.at(agentPort), "LINK": r.at(linkPort), "RAFT": r.at(raftPort),
		"JOBS": r.at(jobsPort), "GROUP": r.at(groupPort),
		"MASTER_DATA": m.dataDir(master), "AGENT_DATA": m.dataDir(agent), "JOBS_DATA": m.dataDir(scheduler),
		"KEY":      m.keyFile(),
		"TLS_CERT": filepath.Join(m.tlsDir(), bootstrap.CertFile),
		"TLS_KEY":  filepath.Join(m.tlsDir(), bootstrap.KeyFile),
		"TLS_CA":   filepath.Join(m.tlsDir(), bootstrap.CAFile),
	} {
		values[name] = literal(cty.StringVal(text))
	}
	return values
}

// offer returns the HCL lines that set the agent's resources and attributes, or "" if there are none.
func offer(r *record) string {
	var lines string
	if r.Resources != "" {
		lines += "\nresources = " + literal(cty.StringVal(r.Resources))
	}
	if len(r.Attributes) > 0 {
		attributes := map[string]cty.Value{}
		for name, value := range r.Attributes {
			attributes[name] = cty.StringVal(value)
		}
		lines += "\nattributes = " + literal(cty.MapVal(attributes))
	}
	return lines
}

func listOf(texts []string) cty.Value {
	var values []cty.Value
	for _, text := range texts {
		values = append(values, cty.StringVal(text))
	}
	return cty.TupleVal(values)
}

func literal(v cty.Value) string { return string(hclwrite.TokensForValue(v).Bytes()) }

// canDropRights reports whether plugins can run as their own users. Those users must be able to reach the programs and the data folder.
func (m *Machine) canDropRights() bool {
	return hasContainers() && openToAll(m.programs) && openToAll(m.data)
}

func openToAll(dir string) bool {
	if info, err := os.Stat(dir); err == nil && info.Mode()&0o001 == 0 {
		return false
	}
	return dir == filepath.Dir(dir) || openToAll(filepath.Dir(dir))
}

func (m *Machine) checkPrograms(r *record) error {
	needed := []string{"mezzo", "mezzod", "mezzo-init", "mezzo-fetch", "authorizer-" + authorizer}
	if r.Kind == MasterKind {
		needed = append(needed, "mezzo-jobs", "allocator-drf")
	}
	if r.Kind == MasterKind && r.hasNetwork() {
		needed = append(needed, network.HookProgram)
	}
	if hasContainers() {
		needed = append(needed, "isolator-linux", "isolator-cgroups", "isolator-disk", "volume-local")
	}
	for _, name := range needed {
		if err := m.checkProgram(name); err != nil {
			return err
		}
	}
	return nil
}

func (m *Machine) checkProgram(name string) error {
	if _, err := exec.LookPath(config.Program(m.programs, name)); err != nil {
		return fmt.Errorf("there is no program %s in %s; all of Mezzo's programs must be in one folder", name, m.programs)
	}
	return nil
}

// checkOffer returns an error if the agent would refuse its resources or attributes.
func (m *Machine) checkOffer(r *record) error {
	if offer(r) == "" {
		return nil
	}
	dir, err := os.MkdirTemp("", "mezzo-check")
	if err != nil {
		return fmt.Errorf("check the agent's configuration: %w", err)
	}
	defer os.RemoveAll(dir)
	draft := filepath.Join(dir, "agent.hcl")
	if err = os.WriteFile(draft, m.renderSettings(r, agent), 0o600); err == nil {
		_, err = config.LoadUnlocked(draft)
	}
	if err != nil {
		return fmt.Errorf("check --resources and --attribute: %w", err)
	}
	return nil
}

func (m *Machine) configure(ctx context.Context, r *record) error {
	for _, d := range r.Kind.daemons() {
		if err := m.configureDaemon(ctx, r, d); err != nil {
			return err
		}
	}
	return nil
}

func (m *Machine) configureDaemon(ctx context.Context, r *record, d daemon) error {
	if r.Traits == nil {
		r.Traits = &clusterfile.Traits{Containers: hasContainers(), DynamicUsers: m.canDropRights()}
		if err := m.advance(r, r.State); err != nil {
			return err
		}
	}
	if err := writeFile(m.configFile(d), m.render(r, d), 0o644); err != nil || d == scheduler {
		return err
	}
	if err := lockPlugins(ctx, m.configFile(d)); err != nil {
		return fmt.Errorf("lock the plugins of %s: %w", m.configFile(d), err)
	}
	return nil
}

// replaceShipped regenerates any configuration file that has been reset to the package's default, which happens if the package
// is removed and reinstalled. Otherwise, the daemon would serve the cluster's data on loopback without authentication.
func (m *Machine) replaceShipped(ctx context.Context, r *record) error {
	for _, d := range r.Kind.daemons() {
		if text, err := os.ReadFile(m.configFile(d)); err != nil || !isShipped(d, text) {
			continue
		}
		m.say("%s is the package's file again. Writing this machine's, without the edits that you may have made.", m.configFile(d))
		if err := m.services.stop(ctx, d); err != nil {
			return err
		}
		if err := m.configureDaemon(ctx, r, d); err != nil {
			return err
		}
	}
	return nil
}

func lockPlugins(ctx context.Context, file string) error {
	settings, err := config.LoadUnlocked(file)
	if err != nil {
		return err
	}
	lock, err := pluginlock.Lock(ctx, settings)
	if err != nil {
		return err
	}
	_, err = lock.Write(file)
	return err
}
