// Package upgrade implements `mezzo cluster upgrade`. The command stages a package on all machines, and then tries it on a few at a time.
// All progress is on the machines' disks, so running the command again continues it. Only mezzod's commands import the package.
package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// Options are the command's arguments.
type Options struct {
	// Packages are paths, like Backup. Without packages, the daemons restart with the programs that their machines have.
	Packages []string
	Backup   string
	// Out gets the plan, and Confirm asks about it.
	Out     io.Writer
	Confirm func(question string) error
}

// run is one attempt at an upgrade.
type run struct {
	*rollout.Driver
	Options

	// Version is the new one.
	Version    string
	machines   []*rollout.Machine
	states     map[*rollout.Machine]*state
	schedulers []group.Member
	down       []rollout.Daemon
}

// state is what the command knows about a machine.
type state struct {
	status

	// staged is the build of the package that the machine has got, if any.
	staged build
	// prepared is set if the machine may have files to remove, and unfinished if it needs its package.
	prepared, unfinished bool
	// tried is the title of the last phase that this run has begun on the machine.
	tried string
}

// Run upgrades a cluster, and returns the new version. It fails unless all daemons run that version.
func Run(ctx context.Context, d *rollout.Driver, o Options) (version string, _ error) {
	r := &run{Driver: d, Options: o, states: map[*rollout.Machine]*state{}}
	defer r.tidy(ctx)
	if err := r.plan(ctx); err != nil {
		return "", fmt.Errorf("nothing changed: %w", err)
	}
	if !r.show() {
		return r.Version, r.verify(ctx)
	}
	if err := r.Confirm("Upgrade the cluster?"); err != nil {
		return r.Version, err
	}
	if err := r.backUp(ctx); err != nil {
		return "", fmt.Errorf("nothing changed: %w", err)
	}
	if err := r.upgrade(ctx); err != nil {
		return "", fmt.Errorf("the upgrade to %s has stopped: %w\nTo continue, run the command again", r.Version, err)
	}
	return r.Version, r.verify(ctx)
}

// backUp never replaces a file: that of an earlier run may be the only backup which the old release can read.
func (r *run) backUp(ctx context.Context) error {
	file := r.Backup
	for n := 2; exists(file); n++ {
		file = fmt.Sprintf("%s.%d", r.Backup, n)
	}
	_, err := machine.Backup(ctx, r.Client(), file)
	hasNewScheduler := slices.ContainsFunc(r.schedulers, func(s group.Member) bool { return s.Version == r.Version })
	switch {
	case err == nil:
		r.Say("Saved a backup to %s.", file)
	case hasNewScheduler && len(r.down) > 0: // once a new scheduler leads, the old ones exit, and only their upgrade helps
		r.Say("Continuing without a new backup: %v.", err)
	default:
		return err
	}
	return nil
}

func (r *run) upgrade(ctx context.Context) error {
	for _, p := range phases() {
		for left := r.outdated(p); len(left) > 0; left = r.outdated(p) {
			if err := r.advance(ctx, p, left); err != nil {
				return err
			}
		}
	}
	return r.inOrder(ctx, r.unfinished(), r.finish)
}

// advance takes some of the machines that are left through a phase.
func (r *run) advance(ctx context.Context, p phase, left []*rollout.Machine) error {
	change := func(ctx context.Context, batch []*rollout.Machine) error {
		r.Say("Upgrading the %s on %s.", p.title, rollout.ListOf(batch))
		if err := rollout.OnEach(batch, func(m *rollout.Machine) error { return r.change(ctx, p, m) }); err != nil {
			return err
		}
		return r.readSchedulers(ctx)
	}
	down := slices.DeleteFunc(slices.Clone(left), func(m *rollout.Machine) bool { return r.running(m, p.kinds[0]) != "" })
	if len(down) > 0 {
		return change(ctx, down) // they may have exited because of a new format
	}
	switch p.kinds[0] {
	case fleet.AgentKind:
		if err := r.Retry(ctx, r.checkMasters); err != nil {
			return err
		}
		if err := change(ctx, left[:1]); err != nil { // the first one goes alone
			return err
		}
		left = left[1:]
	case fleet.SchedulerKind:
		i := max(0, slices.IndexFunc(left, func(m *rollout.Machine) bool { return r.scheduler(m).Role != group.Leader }))
		left = left[i : i+1]
	}
	return r.inOrder(ctx, left, change)
}

// checkMasters keeps the order if a master is off, or was set up by hand: it could take the lead with its old release.
func (r *run) checkMasters(ctx context.Context) error {
	daemons, err := fleet.ReadMachines(ctx, r.Client())
	for _, d := range daemons {
		if d.Kind == fleet.MasterKind && d.Version != r.Version {
			return fmt.Errorf("the masters go first, but the master %s is down or runs another version", d.Name)
		}
	}
	return err
}

func (r *run) inOrder(ctx context.Context, machines []*rollout.Machine, change func(context.Context, []*rollout.Machine) error) error {
	return r.InOrder(ctx, machines, max(1, r.Pace().BatchSize(len(r.machines))), change)
}

// change tries a phase on a machine, and confirms it. Otherwise, it waits until the machine has gone back.
func (r *run) change(ctx context.Context, p phase, m *rollout.Machine) error {
	s, reason, test := r.states[m], r.noWayBack(p, m), r.Trial(ctx, m)
	t := trial{Kinds: p.kinds, Timeout: r.Pace().Timeout + r.Pace().HealthyFor, Reversible: reason == ""}
	s.tried = p.title
	if s.Build[p.kinds[0]].Version == r.Version {
		return r.restart(ctx, m, t.Kinds, test)
	}
	claimed := s.Claimed
	s.Claimed = true
	err := r.Call(ctx, m, "upgrade/try", t, nil)
	if err == nil {
		err = r.restart(ctx, m, t.Kinds, test)
	}
	if err == nil {
		err = r.Call(ctx, m, "upgrade/confirm", nil, nil)
	}
	settleErr := r.settle(ctx, m)
	switch version := s.Build[p.kinds[0]].Version; {
	case settleErr != nil:
		return errors.Join(err, settleErr)
	case version != r.Version:
		s.Claimed = claimed
		return fmt.Errorf("%w\nThe machine has gone back to %s", cmp.Or(err, errors.New("the trial has taken too long")), version)
	case err != nil:
		return fmt.Errorf("%w\nThe machine can't go back, because %s", err, cmp.Or(reason, "the trial was confirmed"))
	}
	return nil
}

// restart restarts daemons, and tests them.
func (r *run) restart(ctx context.Context, m *rollout.Machine, kinds []string, test func(context.Context) error) (err error) {
	if kinds[0] == fleet.SchedulerKind && (m.Daemon(kinds[0]) == nil || r.scheduler(m).Version == "") { // it's of 0.3.0, or down
		m.Daemons = append(m.Daemons, fleet.DaemonStatus{Kind: kinds[0], Settings: &replica.SettingsReport{}}) // for AwaitRestart
		if err = r.Call(ctx, m, "upgrade/relaunch", nil, nil); err == nil {
			err = r.AwaitRestart(ctx, m, r.Pace().Timeout, kinds...)
		}
	} else {
		err = r.Restart(ctx, m, action, kinds...)
	}
	for _, kind := range kinds {
		if d := m.Daemon(kind); err == nil && (d == nil || d.Version != r.Version) {
			err = fmt.Errorf("the %s doesn't start with %s; see its log", kind, r.Version)
		}
	}
	if err != nil {
		return err
	}
	return test(ctx)
}

// settle reads a machine's status. It ends a trial that wasn't confirmed, and waits for the daemons that restart because of that.
func (r *run) settle(ctx context.Context, m *rollout.Machine) error {
	s := r.states[m]
	for end := time.Now().Add(r.Pace().Timeout); time.Now().Before(end); time.Sleep(time.Second) {
		var now status
		if err := r.Call(ctx, m, "upgrade/status", nil, &now); err != nil {
			return err
		}
		wasInTrial := s.InTrial
		if s.status = now; !now.InTrial && wasInTrial {
			return r.AwaitRestart(ctx, m, r.Pace().Timeout)
		} else if !now.InTrial {
			return nil
		}
		if err := r.Call(ctx, m, "upgrade/undo", nil, nil); err != nil {
			return err
		}
	}
	return errors.New("the machine can't go back; see upgrade.log in its agent's folder")
}

// finish installs the package on the machines where a package manager is in charge.
func (r *run) finish(ctx context.Context, batch []*rollout.Machine) error {
	return rollout.OnEach(batch, func(m *rollout.Machine) (err error) {
		s := r.states[m]
		if s.InstalledFrom != "" {
			r.Say("Installing the package on %s.", m)
			if err = r.Call(ctx, m, "upgrade/install", s.InstalledFrom, nil); err == nil {
				err = r.Restart(ctx, m, action, fleet.AgentKind) // isolator-oci needs the very file that it was started from
			}
		}
		s.Claimed = err != nil
		return err
	})
}

// tidy removes the packages from the machines, even if ctx has ended. What it misses, the next run removes.
func (r *run) tidy(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Pace().Timeout)
	defer cancel()
	_ = rollout.OnEach(r.machines, func(m *rollout.Machine) error {
		if s := r.states[m]; s != nil && s.prepared {
			return r.Call(ctx, m, "upgrade/tidy", cleanup{KeepClaim: s.Claimed}, nil)
		}
		return nil
	})
}

// verify fails if any daemon runs another version, or is down.
func (r *run) verify(ctx context.Context) error {
	_, down, _, surveyErr := r.Machines(ctx)
	daemons, err := fleet.ReadMachines(ctx, r.Client())
	if err := cmp.Or(surveyErr, err, r.readSchedulers(ctx)); err != nil {
		return err
	}
	var others []string
	for _, d := range down {
		others = append(others, fmt.Sprintf("the %s %s is down", d.Kind, d.Name))
	}
	for _, s := range r.schedulers {
		daemons = append(daemons, fleet.DaemonStatus{Kind: fleet.SchedulerKind, Name: s.API, Version: s.Version})
	}
	for _, d := range daemons {
		if d.Version != r.Version && d.Version != "" {
			others = append(others, fmt.Sprintf("the %s %s runs %s", d.Kind, d.Name, d.Version))
		}
	}
	if len(others) > 0 {
		return fmt.Errorf("the other daemons run %s, but %s; run the command again when all machines are on, "+
			"and upgrade those that were set up by hand yourself", r.Version, cli.SomeOf(others))
	}
	return nil
}
