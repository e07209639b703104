package machine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	daemons "github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// recoveryUser is the administrator that Recover adds if the caller has no login. A new secret for Admin would lock out those who have one.
const recoveryUser = "recovery-admin"

const recoveryPlan = `This machine becomes the only master. Changes that haven't reached it are lost, but tasks keep running.
Each other master's machine that doesn't answer leaves the cluster, and its tasks start again elsewhere.`

var errHasMajority = errors.New("the masters have a majority; to remove a lost machine, run `mezzo cluster leave NAME`")

// formerMasters is the content of recovering.json, which exists from the recovery of the registry until the lost machines are removed.
// Its keys are the masters' IDs. The recovered master forgets them when it starts.
type formerMasters = map[string]registry.Member

// Recover makes this machine the only master and job scheduler of its cluster, and removes the other masters' machines that are off.
// It calls confirm before anything changes. The timeout is for the daemons to become ready.
func (m *Machine) Recover(ctx context.Context, timeout time.Duration, confirm func(explanation string) error) error {
	r, err := m.load()
	if err != nil || r == nil || r.Kind != MasterKind || r.State != member {
		return cmp.Or(err, errors.New("this isn't a master's machine from `mezzo cluster init` or `join`; if it has a --dir, pass that"))
	}
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	switch supervisor := newSupervisor(m); {
	case supervisor.running(ctx, agent):
		m.services = delegate{supervisor}
	case m.installed() && checkUnits(ctx, r.Kind) == nil:
		m.services = systemd{}
	default:
		return fmt.Errorf("first start this machine's daemons with %s, and leave that running", m.command("join --foreground"))
	}
	former, progress := formerMasters{}, filepath.Join(m.dataDir(master), "recovering.json")
	text, _ := os.ReadFile(progress) // it's missing unless an earlier command was interrupted
	resumed := json.Unmarshal(text, &former) == nil
	hasLeader := m.hasLeader(ctx, r.at(masterPort))
	if hasLeader && !resumed {
		return errHasMajority
	}
	if err := confirm(recoveryPlan); err != nil {
		return err
	}
	if !hasLeader {
		err = m.recoverGroups(ctx, former, progress)
	}
	for _, d := range allDaemons() { // also after a refusal
		err = errors.Join(err, m.services.start(context.WithoutCancel(ctx), d))
	}
	if err != nil {
		return err
	}
	err = m.finishRecovery(ctx, r, timeout, former)
	if err != nil && !errors.Is(err, errHasMajority) {
		return fmt.Errorf("%w. To continue, run this command again", err)
	}
	return errors.Join(err, os.Remove(progress))
}

// recoverGroups stops the master and the job scheduler, and makes each the only member of its Raft group.
func (m *Machine) recoverGroups(ctx context.Context, former formerMasters, progress string) error {
	conf, err := clusteradmin.LoadMaster(m.configFile(master))
	if err != nil {
		return err
	}
	options, err := daemons.RegistryOptions(conf, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	if err := errors.Join(m.services.stop(ctx, scheduler), m.services.stop(ctx, master)); err != nil {
		return err
	}
	// The scheduler's turn is between the master's checks and its change. So if either refuses, both are unchanged.
	before, err := raftstore.Recover(ctx, options, func(string) error {
		if err := m.runProgram(ctx, "mezzo-jobs", "job", "scheduler", "recover", "--", m.configFile(scheduler)); err != nil {
			return fmt.Errorf("recover the job scheduler: %w. To go on with this machine's jobs anyway, stop the other job schedulers", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	maps.Copy(former, before)
	return writeJSON(progress, former)
}

// finishRecovery removes the other job schedulers and the lost machines, and checks that the cluster works.
func (m *Machine) finishRecovery(ctx context.Context, r *record, timeout time.Duration, former formerMasters) error {
	if err := m.await(ctx, r, timeout, m.healthChecks(r)...); err != nil {
		return err
	}
	c, err := m.adminClient(ctx, r)
	if err != nil {
		return fmt.Errorf("sign in as an administrator: %w", err)
	}
	defer c.Close()
	all, err := survey(ctx, c)
	if err != nil {
		return err
	}
	if len(all.masters) > 1 { // if masters have joined since an interrupted recovery, they may be the former ones
		return errHasMajority
	}
	for _, s := range all.schedulers {
		if s != r.scheduler() {
			err = errors.Join(err, removeScheduler(ctx, c, s.Raft))
		}
	}
	for _, other := range former {
		if hostOf(other.HTTP) != r.Address {
			err = errors.Join(err, m.removeIfLost(ctx, c, r, all, other))
		}
	}
	if err != nil {
		return err
	}
	if err := m.await(ctx, r, timeout, m.groupSteps(r)...); err != nil {
		return err
	}
	m.say("The cluster works again, with one master. Add more with `mezzo cluster token --master`.")
	return nil
}

// removeIfLost removes the agent on a former master's machine, unless that machine still runs.
func (m *Machine) removeIfLost(ctx context.Context, c *client.Client, r *record, all target, other registry.Member) error {
	agentAddress := net.JoinHostPort(hostOf(other.HTTP), strconv.Itoa(portOf(other.HTTP)+int(agentPort)))
	if conn, err := (&net.Dialer{Timeout: patience / 3}).DialContext(ctx, "tcp", agentAddress); err == nil {
		m.say("%s still runs, and keeps its tasks. To make it a master again, run %s there.", other.Hostname, m.command("follow "+r.Address))
		return conn.Close()
	}
	found, err := all.find(other.Hostname)
	switch {
	case len(found.agents) == 0:
		return nil
	case err != nil || found.agents[0].Address != "":
		m.say("Not removing %s, because another machine has that name. Run `mezzo cluster leave` with its agent's ID.", other.Hostname)
		return nil
	}
	_, err = Remove(ctx, c, other.Hostname, LeaveOptions{Confirm: func(explanation string) error {
		m.say("%s", explanation)
		return nil
	}})
	return err
}

// adminClient tries the caller's saved logins for this cluster. If none will do, it adds recoveryUser, and signs the caller in.
func (m *Machine) adminClient(ctx context.Context, r *record) (c *client.Client, err error) {
	try := func(ctx context.Context, principal, secret string) error {
		if c, err = m.newClient(r, principal, secret); err != nil {
			return err
		}
		if _, err = (replica.Client{Masters: c.Client}).Get(ctx, replica.Logins); err != nil { // only administrators may read it
			c.Close()
		}
		return err
	}
	ca, _ := os.ReadFile(m.caFile(r)) // newClient reports the error
	for _, name := range savedlogin.Names() {
		if l, err := savedlogin.Load(name); err == nil && l.CA == string(ca) && try(ctx, l.Principal, l.Secret) == nil {
			return c, nil
		}
	}
	secret, hash := user.NewSecret()
	if err := m.addRecoveryUser(ctx, hash); err != nil {
		return nil, err
	}
	m.say("You have no administrator's login here, so you get one as the new user %s.", recoveryUser)
	m.signIn(ctx, r, recoveryUser, recoveryUser, secret)
	accepted := func(ctx context.Context) error { return try(ctx, recoveryUser, secret) }
	err = m.await(ctx, r, 4*patience, step{"the policies to accept " + recoveryUser, accepted})
	return c, err
}

func (m *Machine) addRecoveryUser(ctx context.Context, hash user.Hash) error {
	c, err := clusteradmin.RecoveryClient(m.configFile(master))
	if err != nil {
		return err
	}
	defer c.Masters.Close()
	const note = "recover from a lost majority"
	err = replica.Edit(ctx, c, replica.Logins, document.Masters, note, func(logins *user.Logins) error {
		logins.Users[recoveryUser] = user.User{Hash: hash}
		return nil
	})
	if err != nil {
		return err
	}
	return replica.Edit(ctx, c, replica.Teams, document.Cluster, note, func(teams *team.Document) error {
		teams.Admins = append(slices.DeleteFunc(teams.Admins, func(name string) bool { return name == recoveryUser }), recoveryUser)
		return nil
	})
}
