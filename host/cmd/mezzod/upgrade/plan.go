package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// plan finds the new version, and stages the packages on all machines that don't have it yet.
func (r *run) plan(ctx context.Context) error {
	daemons, err := fleet.ReadMachines(ctx, r.Client())
	if err != nil {
		return err
	}
	lacksSteps := func(d fleet.DaemonStatus) bool {
		return d.Reported && d.Settings == nil && semver.Compare(d.Version, "v0.4.0-0") < 0
	}
	if i := slices.IndexFunc(daemons, lacksSteps); i >= 0 {
		return fmt.Errorf("the %s %s runs %s, which can't receive programs; install the new package on each machine, masters first, "+
			"and then run `mezzo cluster upgrade`", daemons[i].Kind, daemons[i].Name, daemons[i].Version)
	}
	if r.machines, r.down, _, err = r.Machines(ctx); err != nil {
		return err
	}
	if !slices.ContainsFunc(r.machines, (*rollout.Machine).Leads) {
		return errors.New("the cluster wasn't set up by `mezzo cluster init`; see docs/upgrade.md")
	}
	for _, m := range r.machines {
		r.states[m] = &state{}
	}
	err = rollout.OnEach(r.machines, func(m *rollout.Machine) error { return r.settle(ctx, m) })
	if err := errors.Join(err, r.readSchedulers(ctx)); err != nil {
		return err
	}
	first := r.machines[0]
	if r.Version = r.states[first].Build[fleet.AgentKind].Version; len(r.Packages) > 0 {
		if err := r.stage(ctx, first); err != nil {
			return fmt.Errorf("on %s: %w", first, err)
		}
		r.Version = r.states[first].staged[fleet.AgentKind].Version
	}
	return rollout.OnEach(r.machines, func(m *rollout.Machine) error {
		s := r.states[m]
		s.unfinished = s.Claimed || s.Build.other(r.Version) != ""
		if s.unfinished && s.staged == nil {
			if err := r.stage(ctx, m); err != nil {
				return err
			}
		}
		if other := s.staged.other(r.Version); other != "" {
			return fmt.Errorf("the packages must all be of one version, but they have programs of %s and %s", r.Version, other)
		}
		return checkNewer(r.running(m, fleet.AgentKind), r.Version)
	})
}

// other returns the version of a program that doesn't have the given one, or "".
func (b build) other(version string) string {
	for _, p := range b {
		if p.Version != version {
			return p.Version
		}
	}
	return ""
}

// stage sends a machine its package. If no package manager has installed its programs, it takes any kind, but prefers an archive.
func (r *run) stage(ctx context.Context, m *rollout.Machine) (err error) {
	s, endings := r.states[m], []string{archive, deb, rpm}
	if s.InstalledFrom != "" {
		endings = []string{s.InstalledFrom}
	}
	for _, ending := range endings {
		i := slices.IndexFunc(r.Packages, func(path string) bool { return strings.HasSuffix(path, "_"+s.Arch+ending) })
		if i < 0 {
			continue
		}
		d := delivery{Machine: m.ID, Ending: ending}
		if d.SHA256, d.Size, err = checksum(r.Packages[i]); err != nil {
			return err
		}
		s.prepared = true
		if err := r.Call(ctx, m, "upgrade/prepare", d, nil); err != nil {
			return err
		}
		r.Say("Sending %s to %s.", r.Packages[i], m)
		if err := r.Send(ctx, m, "upgrade/receive", func() (io.ReadCloser, error) { return os.Open(r.Packages[i]) }, nil); err != nil {
			return err
		}
		return r.Call(ctx, m, "upgrade/stage", d, &s.staged)
	}
	return fmt.Errorf("the machine needs a package with a name like mezzo_VERSION_%s%s", s.Arch, endings[0])
}

// readSchedulers also finds the schedulers of 0.3.0, which don't say which machine they're on.
func (r *run) readSchedulers(ctx context.Context) error {
	return r.Retry(ctx, func(ctx context.Context) error {
		schedulers := group.Client{Login: r.Client().Client}
		apis, err := schedulers.Find(ctx)
		if err == nil {
			r.schedulers, err = schedulers.Members(ctx, apis...)
		}
		return err
	})
}

func (r *run) scheduler(m *rollout.Machine) group.Member {
	if i := slices.IndexFunc(r.schedulers, func(s group.Member) bool { return s.Address == r.states[m].Scheduler }); i >= 0 {
		return r.schedulers[i]
	}
	return group.Member{}
}

// running returns the version of a machine's daemon, or "" if that's down.
func (r *run) running(m *rollout.Machine, kind string) string {
	if kind == fleet.SchedulerKind {
		return r.scheduler(m).Version
	}
	return cmp.Or(m.Daemon(kind), &fleet.DaemonStatus{}).Version
}

// phase is a part of the upgrade, in which the daemons of some kinds restart.
type phase struct {
	title string
	kinds []string
}

func phases() []phase {
	return []phase{
		{"masters and their agents", []string{fleet.MasterKind, fleet.AgentKind}},
		{"other agents", []string{fleet.AgentKind}}, {"job schedulers", []string{fleet.SchedulerKind}},
	}
}

// outdated returns the machines that have yet to pass a phase.
func (r *run) outdated(p phase) []*rollout.Machine {
	return slices.DeleteFunc(slices.Clone(r.machines), func(m *rollout.Machine) bool {
		s := r.states[m]
		isOld := func(kind string) bool { return s.Build[kind].Version != r.Version || r.running(m, kind) != r.Version }
		takesPart := (s.Scheduler == "") == (p.kinds[0] == fleet.AgentKind)
		return !takesPart || s.tried == p.title || !slices.ContainsFunc(p.kinds, isOld)
	})
}

// noWayBack says why a machine can't go back from a phase. It returns "" if the machine can.
func (r *run) noWayBack(p phase, m *rollout.Machine) string {
	for _, kind := range p.kinds {
		if old, next := r.states[m].Build[kind], r.states[m].staged[kind]; old.Version == r.Version {
			return "the old programs are gone"
		} else if !slices.Equal(old.Formats, next.Formats) {
			return fmt.Sprintf("the %s stores its data in a new format", kind)
		}
	}
	return ""
}

// show prints the plan, and reports whether there's anything to do.
func (r *run) show() (pending bool) {
	for _, p := range phases() {
		left := r.outdated(p)
		if len(left) == 0 {
			continue
		}
		pending = true
		note := "A machine that fails its trial goes back."
		if i := slices.IndexFunc(left, func(m *rollout.Machine) bool { return r.noWayBack(p, m) != "" }); i >= 0 {
			note = "From here on, there is no way back but the backup, because " + r.noWayBack(p, left[i]) + "."
		}
		fmt.Fprintf(r.Out, "The %s restart with %s on %s.\n  %s\n", p.title, cli.Escape(r.Version), cli.Escape(rollout.ListOf(left)), note)
	}
	if len(r.down) > 0 {
		fmt.Fprintf(r.Out, "These are down: %s.\n", cli.Escape(rollout.DaemonList(r.down)))
	}
	return pending || len(r.unfinished()) > 0
}

func (r *run) unfinished() []*rollout.Machine {
	return slices.DeleteFunc(slices.Clone(r.machines), func(m *rollout.Machine) bool { return !r.states[m].unfinished })
}
