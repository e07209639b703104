package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	daemons "github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Follow reconnects this machine to a cluster that was restored at the given address, and starts the daemons as Join does.
// The agent keeps its ID, tasks and volumes. A master and a job scheduler set their data aside, and join the new Raft groups.
func (m *Machine) Follow(ctx context.Context, address string, o Options) error {
	if err := m.switchCluster(ctx, address, o); err != nil {
		return err
	}
	return m.Join(ctx, nil, o)
}

func (m *Machine) switchCluster(ctx context.Context, address string, o Options) error {
	if !exists(m.recordFile()) {
		return fmt.Errorf("this machine belongs to no cluster, so it has none to follow; add it with a token and %s", m.command("join"))
	}
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	r, err := m.load()
	if err != nil {
		return err
	}
	masters, err := m.planFollow(ctx, r, address, o)
	if err != nil {
		return fmt.Errorf("%w. Nothing changed", err)
	}
	if err := m.moveResolvers(ctx, r, masters); err != nil {
		return err
	}
	if slices.Contains(masters, r.at(masterPort)) && r.State != following {
		return nil // this machine's master is already one of the restored masters
	}
	return m.switchMasters(ctx, r, masters, o.Foreground)
}

// planFollow returns the restored cluster's masters, or an error if this machine can't reconnect to them.
func (m *Machine) planFollow(ctx context.Context, r *record, address string, o Options) ([]string, error) {
	if r == nil || !slices.Contains([]state{starting, member, following}, r.State) {
		return nil, errors.New("this machine is in the middle of joining or leaving its cluster")
	}
	if !o.Foreground {
		if err := checkUnits(ctx, r.Kind); err != nil {
			return nil, err
		}
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(address, strconv.Itoa(portOf(r.Masters[0])))
	}
	cluster, err := bootstrap.Recognize(ctx, m.dataDir(agent), address)
	if err != nil {
		return nil, err
	}
	if !m.hasLeader(ctx, address) || len(cluster.Masters) == 0 {
		return nil, fmt.Errorf("the master at %s knows no leader: pass the address of the restored master, once that is ready", address)
	}
	if r.Kind == MasterKind && portOf(cluster.Masters[0]) != r.Port {
		return nil, fmt.Errorf("all masters need the same ports, but the restored one has others: restore the cluster with --port %d", r.Port)
	}
	return cluster.Masters, m.checkAbandoned(ctx, r, cluster.Masters)
}

// hasLeader reports whether the given master belongs to this machine's cluster, and knows a leader that agents can connect to.
func (m *Machine) hasLeader(ctx context.Context, master string) bool {
	return bootstrap.Serves(ctx, m.dataDir(agent), master, transport.ListenerPath)
}

// checkAbandoned returns an error if the machine's old cluster still has a leader. That cluster may have started
// instances since the backup, and the restored scheduler would kill them.
func (m *Machine) checkAbandoned(ctx context.Context, r *record, restored []string) error {
	former := slices.DeleteFunc(m.knownMasters(r), func(address string) bool { return slices.Contains(restored, address) })
	problems := make([]error, len(former))
	var asking sync.WaitGroup
	for n, address := range former {
		asking.Go(func() {
			if m.hasLeader(ctx, address) {
				problems[n] = fmt.Errorf("this machine's cluster still works, at %s, and may be newer than the backup. "+
					"To give it up, stop its masters first", address)
			}
		})
	}
	asking.Wait()
	return cmp.Or(problems...)
}

// moveResolvers points the DNS queries of running tasks to the schedulers on the given masters' machines.
func (m *Machine) moveResolvers(ctx context.Context, r *record, masters []string) error {
	if !hasContainers() {
		return nil
	}
	jobsPortOf := func(master string) string { return strconv.Itoa(portOf(master) + int(jobsPort)) }
	arguments := []string{jobproto.MoveResolvers, filepath.Join(m.dataDir(agent), "plugins"), jobsPortOf(r.Masters[0])}
	for _, address := range masters {
		arguments = append(arguments, net.JoinHostPort(hostOf(address), jobsPortOf(address)))
	}
	if err := m.runProgram(ctx, "isolator-linux", arguments...); err != nil {
		return fmt.Errorf("tell the running tasks about the restored job scheduler: %w", err)
	}
	return nil
}

// switchMasters stops the daemons, and configures them to use the given masters the next time they start.
func (m *Machine) switchMasters(ctx context.Context, r *record, masters []string, foreground bool) error {
	if r.Masters = masters; r.Kind == MasterKind {
		r.Masters = append(r.Masters, r.at(masterPort))
	}
	if err := m.advance(r, following); err != nil {
		return err
	}
	err := stopAll(ctx, newSupervisor(m))
	if err == nil && !foreground {
		err = stopAll(ctx, systemd{})
	}
	if err == nil && r.Kind == MasterKind {
		err = m.resetMaster(r)
	}
	if err == nil {
		err = m.redirectAgent(r)
	}
	if err != nil {
		return fmt.Errorf("%w. When that is fixed, run this command again", err)
	}
	r.Origin = byJoin
	return m.advance(r, starting)
}

// resetMaster empties the master and the job scheduler, so that they can join the restored cluster's Raft groups.
func (m *Machine) resetMaster(r *record) error {
	folders, err := setAside(m.dataDir(master), m.dataDir(scheduler))
	if len(folders) > 0 {
		m.say("The former data of the master and the job scheduler is now in %s.", strings.Join(folders, " and "))
	}
	if err != nil {
		return err
	}
	return setMasters(m.configFile(scheduler), r.Masters)
}

// redirectAgent replaces the masters in the agent's configuration, and deletes the list of masters that the agent has learned.
func (m *Machine) redirectAgent(r *record) error {
	if err := setMasters(m.configFile(agent), r.Masters); err != nil {
		return err
	}
	documents, err := replica.Open(daemons.DocumentDir(m.dataDir(agent)))
	if err != nil {
		return err
	}
	return documents.Apply(document.Update{Removed: []document.Key{transport.MastersKey}})
}

// setMasters rewrites the masters setting in an agent's or job scheduler's file, and keeps the rest of the file.
func setMasters(path string, masters []string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	file, problems := hclwrite.ParseConfig(text, path, hcl.InitialPos)
	if problems.HasErrors() {
		return problems
	}
	body := file.Body()
	if block := body.FirstMatchingBlock(string(agent), nil); block != nil {
		body = block.Body()
	}
	body.SetAttributeValue("masters", listOf(masters))
	return writeFile(path, file.Bytes(), info.Mode().Perm())
}
