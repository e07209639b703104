// Package reboot implements `mezzo cluster reboot`: it drains one machine at a time, reboots it, and tries it. The masters store its
// progress, so running the command again continues it. Only mezzod's commands import the package.
package reboot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/trial"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Options configures a reboot.
type Options struct {
	// IfNeeded leaves out the machines that don't ask for a reboot.
	IfNeeded bool
	// Out gets the plan, and Confirm then asks whether to go on.
	Out     io.Writer
	Confirm func(question string) error
	// Drain empties an agent. It must fail rather than cost a clustered job its quorum.
	Drain func(agent string) error
}

type run struct {
	*rollout.Driver
	Options

	progress rollout.Reboot
	rebooted []string
}

// Run reboots the machines, and returns their names. It stops at the first one that fails.
func Run(ctx context.Context, d *rollout.Driver, o Options) ([]string, error) {
	r := &run{Driver: d, Options: o, rebooted: []string{}}
	machines, err := r.survey(ctx)
	if err != nil {
		return nil, err
	}
	chosen, err := r.plan(ctx, machines)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(slices.Clone(chosen), r.isBegun)
	interrupted := slices.DeleteFunc(slices.Clone(chosen), func(m *rollout.Machine) bool { return !r.isBegun(m) })
	for _, group := range [][]*rollout.Machine{interrupted, others} {
		if err := d.InOrder(ctx, group, 1, r.cycle); err != nil {
			return nil, fmt.Errorf("%w\nTo continue, run the command again. The machine may stay drained until then", err)
		}
	}
	if err := d.SaveReboot(ctx, rollout.Reboot{}); err != nil {
		return nil, err
	}
	for _, m := range machines { // agents take a while to notice that their master has rebooted
		if err := d.AwaitRestart(ctx, m, d.Pace().Timeout); err != nil {
			return nil, fmt.Errorf("all reboots are done, but %w", err)
		}
	}
	return r.rebooted, nil
}

// cycle takes one machine out of service, reboots it, and puts it back.
func (r *run) cycle(ctx context.Context, batch []*rollout.Machine) error {
	return rollout.OnEach(batch, func(m *rollout.Machine) error {
		test, err := r.begin(ctx, m)
		if err != nil {
			return err
		}
		if err := r.reboot(ctx, m); err != nil {
			return err
		}
		if err := r.Retry(ctx, func(ctx context.Context) error { return r.reactivate(ctx, agentOf(m)) }); err != nil {
			return err
		}
		if err := test(ctx); err != nil {
			return err
		}
		r.Say("%s is back, and has passed its trial.", m)
		r.rebooted = append(r.rebooted, m.String())
		var degraded error // it stops only this command, so that a broken job can't block the reboot for good
		if !r.progress.WasInactive {
			degraded = r.Retry(ctx, r.checkServices)
		}
		r.progress = rollout.Reboot{Done: append(r.progress.Done, m.ID), Updated: time.Now()}
		return errors.Join(degraded, r.SaveReboot(ctx, r.progress))
	})
}

// begin records the state of the machine and the jobs, before the drain changes it. It returns the machine's trial.
func (r *run) begin(ctx context.Context, m *rollout.Machine) (test func(context.Context) error, _ error) {
	if r.isBegun(m) {
		return r.Retrial(ctx, m, !r.progress.WasInactive), nil
	}
	r.progress = rollout.Reboot{Done: r.progress.Done, Updated: r.progress.Updated, Machine: m.ID, Agent: agentOf(m)}
	err := r.Retry(ctx, func(ctx context.Context) error {
		agent, err := r.Client().FindAgent(ctx, agentOf(m))
		if err != nil {
			return err
		}
		r.progress.WasInactive = agent.GetDeactivated()
		r.progress.Missing, err = r.missingInstances(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if r.progress.WasInactive {
		r.Say("%s was deactivated before, and stays so.", m)
		return r.Retrial(ctx, m, false), r.SaveReboot(ctx, r.progress)
	}
	return r.Trial(ctx, m), r.SaveReboot(ctx, r.progress)
}

// reboot returns once the machine's daemons run in another boot than the one that it was drained in.
func (r *run) reboot(ctx context.Context, m *rollout.Machine) error {
	if rebooted, err := r.hasRebooted(ctx, m); err != nil || rebooted {
		return err
	}
	r.Say("Draining %s.", m)
	if err := r.Drain(agentOf(m)); err != nil {
		return err
	}
	return r.InOrder(ctx, []*rollout.Machine{m}, 1, r.endBoot) // another master may have failed during the drain
}

func (r *run) hasRebooted(ctx context.Context, m *rollout.Machine) (bool, error) {
	var now rollout.Boot
	err := r.Call(ctx, m, "reboot/boot", nil, &now)
	return r.progress.Boot.HasEnded(now), err
}

func (r *run) endBoot(ctx context.Context, batch []*rollout.Machine) error {
	m := batch[0]
	if err := r.AwaitRestart(ctx, m, r.Pace().Timeout); err != nil {
		return err
	}
	leaders := slices.DeleteFunc(slices.Clone(m.Daemons), func(d fleet.DaemonStatus) bool { return !d.Leader })
	for _, d := range leaders {
		if err := r.Restart(ctx, m, "reboot", d.Kind); err != nil { // it hands over, which spares the others an election
			return err
		}
	}
	if err := r.Call(ctx, m, "reboot/boot", nil, &r.progress.Boot); err != nil {
		return err
	}
	r.progress.Updated = time.Now()
	if err := r.SaveReboot(ctx, r.progress); err != nil {
		return err
	}
	r.Say("Rebooting %s.", m)
	if err := r.Call(ctx, m, "reboot/reboot", r.progress.Boot, nil); err != nil {
		return err
	}
	if err := r.AwaitRestart(ctx, m, r.Pace().Timeout, fleet.MasterKind, fleet.SchedulerKind, fleet.AgentKind); err != nil {
		return fmt.Errorf("it hasn't come back: %w", err)
	}
	if rebooted, err := r.hasRebooted(ctx, m); err != nil || rebooted {
		return err
	}
	return errors.New("the daemons have restarted, but the machine hasn't")
}

func agentOf(m *rollout.Machine) string { return m.Daemon(fleet.AgentKind).AgentID }

// reactivate puts an agent back into service, unless an operator had deactivated it.
func (r *run) reactivate(ctx context.Context, agent string) error {
	now, err := r.Client().FindAgent(ctx, agent)
	if err != nil || !now.GetDeactivated() || r.progress.WasInactive {
		return err
	}
	call := &operator.Call_ReactivateAgent{AgentId: now.GetAgentInfo().GetId()}
	_, err = r.Client().Operator(ctx, &operator.Call{Type: operator.Call_REACTIVATE_AGENT.Enum(), ReactivateAgent: call})
	return err
}

// missingInstances returns how many instances don't serve, for each service and system job that lacks any.
func (r *run) missingInstances(ctx context.Context) (map[string]int, error) {
	jobs, err := trial.Jobs(ctx, r.Client().Client)
	missing := map[string]int{}
	for _, j := range jobs {
		if j.Type != "batch" && j.Serving < j.Wanted {
			missing[j.String()] = j.Wanted - j.Serving
		}
	}
	return missing, err
}

// checkServices fails until jobs have recovered from a drain. The next drain could otherwise stop the last replica or front door.
func (r *run) checkServices(ctx context.Context) error {
	missing, err := r.missingInstances(ctx)
	for name, count := range missing {
		if count > r.progress.Missing[name] {
			return fmt.Errorf("%s has fewer ready instances than before", name)
		}
	}
	return err
}
