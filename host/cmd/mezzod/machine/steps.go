package machine

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

// OfAgent returns the machine whose agent has the configuration file at a path, for a step of a cluster command.
func OfAgent(file string) (*Machine, error) {
	member, err := clusterfile.MemberOf(file)
	if err != nil {
		return nil, err
	}
	if member == nil {
		return nil, fmt.Errorf("%s wasn't written by `mezzo cluster init` or `join`", file)
	}
	config, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", file, err)
	}
	dir := filepath.Dir(member.Folder)
	if dir != config { // with --dir, the data is beside the configuration, even if that's in /var/lib/mezzo
		dir = ""
	}
	return Open(dir, io.Discard)
}

// ConfigDir returns the folder with the machine's configuration and keys.
func (m *Machine) ConfigDir() string { return m.config }

// DataDir returns the folder that has a subfolder for each daemon.
func (m *Machine) DataDir() string { return m.data }

// AgentFile returns the path of the agent's configuration.
func (m *Machine) AgentFile() string { return m.configFile(agent) }

// AgentDir returns the agent's folder.
func (m *Machine) AgentDir() string { return m.dataDir(agent) }

// Programs returns the folder with Mezzo's programs.
func (m *Machine) Programs() string { return m.programs }

// KeyFile returns the path of the cluster's key, which only masters' machines have.
func (m *Machine) KeyFile() string { return m.keyFile() }

// TLSDir returns the folder with a master's certificates.
func (m *Machine) TLSDir() string { return m.tlsDir() }

// Installed reports whether the machine uses the system's folders, and not those of --dir.
func (m *Machine) Installed() bool { return m.installed() }

// Kind says which daemons the machine runs.
func (m *Machine) Kind() (Kind, error) {
	r, err := m.load()
	if err != nil {
		return "", err
	}
	if r == nil {
		return "", fmt.Errorf("%s is missing", m.recordFile())
	}
	return r.Kind, nil
}

// Restart asks the daemons of some kinds, as package fleet names them, to restart. A leader hands over first, and tasks keep running.
// Restart doesn't wait. It skips a daemon that isn't running: systemd or the supervisor starts that one again, unless it was stopped.
func (m *Machine) Restart(ctx context.Context, kinds ...string) error {
	daemons := map[string]daemon{fleet.MasterKind: master, fleet.SchedulerKind: scheduler, fleet.AgentKind: agent}
	supervisor := newSupervisor(m)
	for _, kind := range kinds {
		switch d, known := daemons[kind]; {
		case !known:
			return fmt.Errorf("there is no daemon of the kind %q", kind)
		case supervisor.running(ctx, d):
			supervisor.signal(ctx, d, restartSignal)
		case m.installed() && (systemd{}).running(ctx, d):
			if err := systemctl(ctx, "kill", "--kill-who=main", "--signal=USR2", d.unit()); err != nil {
				return err
			}
		}
	}
	return nil
}
