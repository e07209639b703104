package reboot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
)

// doneFor is how long the progress of an unfinished reboot counts. After that, the command is probably run for another reason.
const doneFor = 24 * time.Hour

// plan returns the machines to reboot, once it has shown what will happen, and asked.
func (r *run) plan(ctx context.Context, machines []*rollout.Machine) ([]*rollout.Machine, error) {
	chosen := slices.Clone(machines)
	err := rollout.OnEach(machines, func(m *rollout.Machine) error {
		if due, err := r.isDue(ctx, m); err != nil || !due {
			chosen[slices.Index(machines, m)] = nil
			return err
		}
		return r.Call(ctx, m, "reboot/boot", nil, nil) // it fails if the machine has no way to reboot
	})
	if err != nil {
		return nil, fmt.Errorf("nothing changed: %w", err)
	}
	chosen = slices.DeleteFunc(chosen, func(m *rollout.Machine) bool { return m == nil })
	if len(chosen) == 0 {
		return nil, nil
	}
	masters := slices.DeleteFunc(slices.Clone(chosen), func(m *rollout.Machine) bool { return !m.Votes() })
	chosen = append(slices.DeleteFunc(chosen, (*rollout.Machine).Votes), masters...)
	r.line("These are drained and rebooted one at a time: %s. The masters are last.", rollout.ListOf(chosen))
	if err := r.showJobs(ctx, chosen); err != nil {
		return nil, fmt.Errorf("nothing changed: %w", err)
	}
	voters := slices.DeleteFunc(slices.Clone(machines), func(m *rollout.Machine) bool { return !m.Votes() })
	if len(voters) < 3 && len(masters) > 0 {
		r.line("With fewer than three masters, the cluster has no leader while one reboots. Tasks on other machines keep running.")
	}
	return chosen, r.Confirm("Reboot these machines?")
}

func (r *run) isDue(ctx context.Context, m *rollout.Machine) (due bool, err error) {
	switch {
	case r.isBegun(m):
		return true, nil
	case r.IfNeeded:
		err = r.Call(ctx, m, "reboot/needed", nil, &due)
		return due, err
	}
	return !slices.Contains(r.progress.Done, m.ID), nil
}

// isBegun reports whether this command, or an earlier one, is in the middle of a machine's reboot.
func (r *run) isBegun(m *rollout.Machine) bool { return m.ID == r.progress.Machine }

// survey reads the progress, and returns the machines. It refuses while a master, or the machine that was rebooted last, is away.
func (r *run) survey(ctx context.Context) ([]*rollout.Machine, error) {
	stored, err := rollout.Read(ctx, r.Client())
	if err != nil {
		return nil, err
	}
	r.progress = stored.History.Reboot
	if time.Since(r.progress.Updated) > doneFor {
		r.progress.Done, r.progress.Boot = nil, rollout.Boot{}
	}
	if len(r.progress.Done) > 0 || r.progress.Machine != "" {
		r.line("Continuing an unfinished reboot, which is done with %s.", cli.Count(len(r.progress.Done), "machine"))
	}
	machines, down, apart, err := r.Machines(ctx)
	if err != nil {
		return nil, err
	}
	inactive, err := r.Client().InactiveAgents(ctx)
	if err != nil {
		return nil, err
	}
	isMember := slices.ContainsFunc(inactive, func(a client.InactiveAgent) bool { return a.ID == r.progress.Agent })
	if isMember && !slices.ContainsFunc(machines, r.isBegun) {
		return nil, fmt.Errorf("the machine at %s hasn't come back from its reboot; run the command again when it has, "+
			"or remove it with `mezzo cluster leave %s`", r.progress.Machine, r.progress.Agent)
	}
	if i := slices.IndexFunc(down, func(d rollout.Daemon) bool { return d.Kind != fleet.AgentKind }); i >= 0 {
		return nil, fmt.Errorf("nothing changed: the %s %s is down, so a reboot could cost the majority", down[i].Kind, down[i].Name)
	}
	if left := slices.Concat(down, apart); len(left) > 0 {
		r.line("These are left out, since they don't answer, were set up by hand, or run an earlier release: %s.", rollout.DaemonList(left))
	}
	return machines, nil
}

// showJobs names the jobs that suffer. It refuses if a clustered job would lose two members at once.
func (r *run) showJobs(ctx context.Context, machines []*rollout.Machine) error {
	jobs, err := trial.Jobs(ctx, r.Client().Client)
	if err != nil {
		return err
	}
	var refusals []error
	for _, j := range slices.DeleteFunc(jobs, func(j trial.Job) bool { return j.Type != "batch" && !j.Anchored && !j.Clustered }) {
		all, err := j.Instances(ctx)
		if err != nil {
			return err
		}
		for _, m := range machines {
			elsewhere := slices.DeleteFunc(slices.Clone(all), func(i trial.Instance) bool { return i.Agent == agentOf(m) })
			switch here := len(all) - len(elsewhere); {
			case here == 0:
			case j.Type == "batch":
				r.line("  %s: the batch job or workspace %s ends", m, j)
			case j.Clustered && here > 1 && (j.Anchored || len(elsewhere) == 0): // otherwise, the drain moves one member at a time
				refusals = append(refusals, fmt.Errorf("%s would lose %d members with %s; spread them, or accept that with "+
					"`mezzo agent drain --now %s`", j, here, m, m.Host))
			case j.Anchored && len(elsewhere) == 0:
				r.line("  %s: the service %s is down meanwhile, because its volume is there", m, j)
			case j.Anchored:
				r.line("  %s: the service %s lacks %d of %d instances meanwhile, because of its volume", m, j, here, j.Wanted)
			}
		}
	}
	return errors.Join(refusals...)
}

func (r *run) line(format string, args ...any) {
	fmt.Fprintln(r.Out, cli.Escape(fmt.Sprintf(format, args...)))
}
