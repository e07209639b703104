package reboot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
)

// doneFor is how long an unfinished reboot spares a machine. After that, the command is probably run for another reason.
const doneFor = 24 * time.Hour

// plan shows what will happen, and asks. interrupted has the machine that an earlier command was working on, if any.
func (r *run) plan(ctx context.Context) (interrupted, others []*rollout.Machine, _ error) {
	machines, err := r.survey(ctx)
	if err != nil {
		return nil, nil, err
	}
	var skipped sync.Map
	err = rollout.OnEach(machines, func(m *rollout.Machine) error {
		needed := !r.IfNeeded
		if r.IfNeeded {
			if err := r.Call(ctx, m, "reboot/needed", nil, &needed); err != nil {
				return err
			}
		}
		if _, done := r.progress.Done[m.ID]; (done && !r.IfNeeded || !needed) && m.ID != r.progress.Machine {
			skipped.Store(m, true)
			return nil
		}
		return r.Call(ctx, m, "reboot/boot", nil, nil) // it fails if the machine has no way to reboot
	})
	if err != nil {
		return nil, nil, fmt.Errorf("nothing changed: %w", err)
	}
	for _, m := range machines {
		if _, skip := skipped.Load(m); m.ID == r.progress.Machine {
			interrupted = append(interrupted, m)
		} else if !skip {
			others = append(others, m)
		}
	}
	chosen := slices.Concat(interrupted, others)
	if len(chosen) == 0 {
		return nil, nil, nil
	}
	r.line("These are drained and rebooted one at a time, the masters last: %s.", rollout.ListOf(chosen))
	if err := r.showJobs(ctx, chosen); err != nil {
		return nil, nil, fmt.Errorf("nothing changed: %w", err)
	}
	voters := slices.DeleteFunc(machines, func(m *rollout.Machine) bool { return !m.Votes() })
	if len(voters) < 3 && slices.ContainsFunc(chosen, (*rollout.Machine).Votes) {
		r.line("With fewer than three masters, the cluster has no leader while one reboots. Tasks on other machines keep running.")
	}
	return interrupted, others, r.Confirm("Reboot these machines?")
}

// survey reads the progress, and returns the machines. It refuses while a master, or the machine that was rebooted last, is away.
func (r *run) survey(ctx context.Context) ([]*rollout.Machine, error) {
	stored, err := rollout.Read(ctx, r.Client())
	if err != nil {
		return nil, err
	}
	if r.progress = stored.History.Reboot; r.progress.Done == nil {
		r.progress.Done = map[string]time.Time{}
	}
	maps.DeleteFunc(r.progress.Done, func(_ string, at time.Time) bool { return time.Since(at) > doneFor })
	if len(r.progress.Done) > 0 || r.progress.Machine != "" {
		r.line("Continuing an unfinished reboot, which is done with %s.", cli.Count(len(r.progress.Done), "machine"))
	}
	machines, down, apart, err := r.Machines(ctx)
	if err != nil {
		return nil, err
	}
	away, err := r.isInactive(ctx, r.progress.Agent)
	if err != nil {
		return nil, err
	}
	if away && !slices.ContainsFunc(machines, func(m *rollout.Machine) bool { return m.ID == r.progress.Machine }) {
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

// showJobs names the jobs that suffer. It refuses if a clustered job would lose two members at once, but could keep running otherwise.
func (r *run) showJobs(ctx context.Context, machines []*rollout.Machine) error {
	jobs, err := trial.TiedJobs(ctx, r.Client().Client)
	if err != nil {
		return err
	}
	var refusals []error
	for _, j := range jobs {
		for _, m := range machines {
			elsewhere := slices.DeleteFunc(slices.Clone(j.Instances), func(i trial.Instance) bool { return i.Agent == agentOf(m) })
			switch here := len(j.Instances) - len(elsewhere); {
			case here == 0:
			case j.Type == "batch":
				r.line("  %s: the batch job or workspace %s ends", m, j.Name)
			case len(elsewhere) == 0:
				r.line("  %s: the service %s is down meanwhile, because its volume is there", m, j.Name)
			case here == 1:
				r.line("  %s: the service %s lacks one of %d instances meanwhile, because of its volume", m, j.Name, len(j.Instances))
			default:
				refusals = append(refusals, fmt.Errorf("%s would lose %d members with %s; move one with `mezzo job volume move`, "+
					"or accept that by draining the machine yourself", j.Name, here, m))
			}
		}
	}
	return errors.Join(refusals...)
}

func (r *run) line(format string, args ...any) {
	fmt.Fprintln(r.Out, cli.Escape(fmt.Sprintf(format, args...)))
}
