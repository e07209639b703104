package machine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// LeaveOptions say how a machine leaves.
type LeaveOptions struct {
	// Force resets the machine without asking the cluster. Only Leave uses it.
	Force bool
	// Confirm is called with an explanation before anything changes. If it returns an error, nothing changes.
	Confirm func(explanation string) error
}

// Departure is the outcome of leaving.
type Departure struct {
	// Changed is false if the machine belonged to no cluster.
	Changed bool `json:"changed"`
	// Folders lists where the machine's configuration and data were moved. It's set only if the local machine left.
	Folders []string `json:"folders,omitempty"`
	// Volumes lists the machine's local volumes. It's set only if the local machine left.
	Volumes []string `json:"volumes,omitempty"`
}

// IsNamed reports whether this machine belongs to a cluster and has the given host name or address.
func (m *Machine) IsNamed(name string) bool {
	r, _ := m.load() // on error, no name matches
	return r != nil && (name == r.Hostname || name == r.Address || name != "" && name == r.Alias)
}

// Leave ends this machine's tasks, takes it out of its cluster, stops its daemons, and sets its files aside.
func (m *Machine) Leave(ctx context.Context, o LeaveOptions) (_ Departure, err error) {
	if !exists(m.recordFile()) {
		return Departure{}, m.checkNotManual()
	}
	unlock, err := m.lock()
	if err != nil {
		return Departure{}, err
	}
	defer unlock()
	r, err := m.load()
	if err != nil || r == nil {
		return Departure{}, err
	}
	explanation, err := m.planLeave(ctx, r, o.Force)
	if err == nil {
		err = o.Confirm(explanation)
	}
	if err != nil {
		return Departure{}, err
	}
	supervisor := newSupervisor(m)
	if m.services = supervisor; m.installed() && !supervisor.anyRunning(ctx) && checkUnits(ctx, r.Kind) == nil {
		m.services = systemd{}
	}
	if err := m.withdraw(ctx, r, o.Force); err != nil {
		return Departure{}, fmt.Errorf("%w; run this command again to continue, or with --force to go on without the cluster", err)
	}
	return m.clear(ctx, r)
}

// checkNotManual returns an error if the machine has a handwritten configuration. Call it only if there's no machine.json.
func (m *Machine) checkNotManual() error {
	for _, d := range allDaemons() {
		if text, err := os.ReadFile(m.configFile(d)); err == nil && !isShipped(d, text) {
			return errors.New("this machine wasn't set up by `mezzo cluster init` or `join`; see docs/manual-setup.md#remove-a-machine")
		}
	}
	return nil
}

// planLeave returns a message that explains what leaving will do, or an error if the machine can't leave.
func (m *Machine) planLeave(ctx context.Context, r *record, force bool) (string, error) {
	lines := []string{fmt.Sprintf("%s (%s) leaves its cluster.", r.Hostname, r.Address)}
	switch {
	case force:
		lines = append(lines, fmt.Sprintf("The cluster isn't asked. If it still exists, also run `mezzo cluster leave %s` there.", r.Hostname)+m.majorityAdvice(r))
	case r.State != preparing && r.State != left:
		effect, err := m.askCluster(ctx, r)
		if err != nil {
			return "", fmt.Errorf("%w. Nothing changed.%s To reset this machine without the cluster, pass --force", err, m.majorityAdvice(r))
		}
		lines = append(lines, effect...)
	}
	lines = append(lines, "Its tasks end at once. To move services without a gap, first run `mezzo agent drain "+r.Hostname+"`.")
	lines = append(lines, m.explainVolumes()...)
	return strings.Join(append(lines, "Its configuration, data and volumes move into folders named "+asideMark+"DATE."), "\n"), nil
}

// majorityAdvice returns a warning that a forced reset may cost the other masters their majority, or "" if that doesn't apply.
func (m *Machine) majorityAdvice(r *record) string {
	if r.Kind != MasterKind || r.State == preparing || len(m.knownMasters(r)) < 2 {
		return ""
	}
	return " If the other masters need this one for a majority, start it with " + m.command("join") + ", and leave without --force."
}

// askCluster describes how the cluster will change when this machine leaves. It also refreshes r.Masters.
func (m *Machine) askCluster(ctx context.Context, r *record) (effect []string, _ error) {
	c, err := m.leavingClient(r)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var cluster join.Cluster
	if err := c.GetJSON(ctx, nil, join.ClusterPath, &cluster); err != nil {
		if unreachable, ok := errors.AsType[*leader.UnreachableError](err); ok { // reword the error to drop its advice about command-line flags
			err = fmt.Errorf("no master answers at %s (%w)", strings.Join(unreachable.Masters, ", "), unreachable.Err)
		}
		return nil, err
	}
	if len(cluster.Masters) > 0 {
		r.Masters = cluster.Masters
	}
	if r.Kind == MasterKind {
		if effect, err = planMasterRemoval(ctx, c, r.at(raftPort)); err != nil {
			return nil, err
		}
	}
	return append(effect, "The certificate of its agent is revoked."), nil
}

func (m *Machine) leavingClient(r *record) (*client.Client, error) {
	if r.Kind == MasterKind {
		return m.keyClient(r)
	}
	return m.newClient(r, "", "")
}

// withdraw ends the machine's tasks, and removes the machine from the cluster.
func (m *Machine) withdraw(ctx context.Context, r *record, force bool) error {
	if r.State == preparing || r.State == left {
		return m.advance(r, left)
	}
	if err := m.advance(r, leaving); err != nil {
		return err
	}
	if err := m.endTasks(ctx, r); err != nil {
		return err
	}
	if m.hasTasks() && !force {
		return fmt.Errorf("the agent has ended, but its tasks haven't: %s", m.services.whyEnded(ctx, agent))
	}
	if !force {
		if err := m.deregister(ctx, r); err != nil {
			return err
		}
		r.KeysElsewhere = r.Kind == MasterKind && m.othersHaveKeys(ctx, r)
	}
	return m.advance(r, left)
}

// endTasks makes the agent end its tasks and exit. Tasks keep running while their agent is stopped, so it starts the agent if needed.
func (m *Machine) endTasks(ctx context.Context, r *record) error {
	if !m.services.running(ctx, agent) {
		if err := m.services.start(ctx, agent); err != nil {
			return err
		}
		// An agent must be connected before it can tell the master that it's leaving.
		for began := time.Now(); time.Since(began) < patience && m.services.running(ctx, agent); {
			if checkHealth(ctx, r.at(agentPort)) == nil || backoff.Sleep(ctx, poll) != nil {
				break
			}
		}
	}
	for m.services.running(ctx, agent) {
		m.services.dismissAgent(ctx)
		if err := backoff.Sleep(ctx, poll); err != nil {
			return fmt.Errorf("wait for the agent to end its tasks: %w", err)
		}
	}
	return m.services.stop(ctx, agent)
}

// deregister revokes the agent's certificate, and takes a master's machine out of both Raft groups.
func (m *Machine) deregister(ctx context.Context, r *record) error {
	if err := bootstrap.Leave(ctx, m.dataDir(agent), m.knownMasters(r)); err != nil {
		return fmt.Errorf("revoke the agent's certificate: %w", err)
	}
	if r.Kind != MasterKind {
		return nil
	}
	c, err := m.keyClient(r)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := removeScheduler(ctx, c, r.scheduler().Raft); err != nil {
		return err
	}
	return removeMaster(ctx, c, r.at(raftPort))
}

// clear stops the daemons of a machine that has left, removes its network, and sets its files aside. It removes machine.json last.
func (m *Machine) clear(ctx context.Context, r *record) (Departure, error) {
	if err := stopAll(ctx, m.services); err != nil {
		return Departure{}, err
	}
	if m.hasTasks() {
		m.say("Some tasks are still running, because the agent couldn't end them. They end when the machine restarts.")
	} else if err := network.Remove(ctx, m.programs, m.dataDir(agent)); err != nil {
		m.say("The network's interfaces and firewall rules stay until the machine restarts: %v.", err)
	}
	if err := m.eraseKeys(r); err != nil {
		return Departure{}, fmt.Errorf("erase the cluster's keys: %w", err)
	}
	if err := m.linkVolumeFolder(); err != nil {
		return Departure{}, err
	}
	volumes := volumeNames(volumeFolder(m.dataDir(agent)))
	formerKeys, _ := filepath.Glob(m.keyFile() + ".before-*") // they stay in place if the folder's name isn't a valid pattern
	paths := append(slices.Concat(m.dataDirs(), formerKeys), m.keyFile(), m.secretFile(), m.backupDir())
	for _, d := range r.Kind.daemons() {
		paths = append(paths, m.configFile(d), config.LockPath(m.configFile(d)), m.configFile(d)+clusterfile.LongSuffix)
	}
	folders, err := setAside(paths...)
	if err == nil {
		err = os.Remove(m.recordFile())
	}
	return Departure{Changed: true, Folders: folders, Volumes: volumes}, err
}

func isGone(err error) bool { return leader.IsStatus(err, http.StatusNotFound) }
