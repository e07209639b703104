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

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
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
}

// Run reboots the machines, and returns those that it has rebooted. It stops at the first one that fails.
func Run(ctx context.Context, d *rollout.Driver, o Options) ([]*rollout.Machine, error) {
	r := &run{Driver: d, Options: o}
	interrupted, others, err := r.plan(ctx)
	if err != nil {
		return nil, err
	}
	for _, machines := range [][]*rollout.Machine{interrupted, others} {
		if err := d.InOrder(ctx, machines, 1, r.cycle); err != nil {
			return nil, fmt.Errorf("%w\nTo continue, run the command again. The machine may stay drained until then", err)
		}
	}
	return slices.Concat(interrupted, others), d.SaveReboot(ctx, rollout.Reboot{})
}

// cycle takes one machine out of service, reboots it, and puts it back.
func (r *run) cycle(ctx context.Context, batch []*rollout.Machine) error {
	return rollout.OnEach(batch, func(m *rollout.Machine) error {
		test, err := r.begin(ctx, m)
		if err == nil {
			err = r.reboot(ctx, m)
		}
		if err == nil && !r.progress.WasInactive {
			err = r.Retry(ctx, func(ctx context.Context) error { return r.reactivate(ctx, agentOf(m)) })
		}
		if err == nil {
			err = test(ctx)
		}
		if err != nil {
			return err
		}
		r.progress.Done[m.ID] = time.Now()
		r.progress = rollout.Reboot{Done: r.progress.Done}
		r.Say("%s is back, and has passed its trial.", m)
		return r.SaveReboot(ctx, r.progress)
	})
}

// begin records whether an operator had deactivated the machine, before the drain hides that. It returns the machine's trial.
func (r *run) begin(ctx context.Context, m *rollout.Machine) (test func(context.Context) error, _ error) {
	if r.progress.Machine == m.ID {
		return r.Retrial(ctx, m, !r.progress.WasInactive), nil
	}
	r.progress = rollout.Reboot{Done: r.progress.Done, Machine: m.ID, Agent: agentOf(m)}
	err := r.Retry(ctx, func(ctx context.Context) (err error) {
		r.progress.WasInactive, err = r.isInactive(ctx, agentOf(m))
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
	if err := r.InOrder(ctx, []*rollout.Machine{m}, 1, r.endBoot); err != nil { // another master may have failed during the drain
		return err
	}
	if rebooted, err := r.hasRebooted(ctx, m); err != nil || rebooted {
		return err
	}
	return errors.New("the daemons have restarted, but the machine hasn't")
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
	for _, d := range m.Daemons {
		if !d.Leader {
			continue
		}
		if err := r.Restart(ctx, m, "reboot", d.Kind); err != nil { // it hands over, which spares the others an election
			return err
		}
	}
	if err := r.Call(ctx, m, "reboot/boot", nil, &r.progress.Boot); err != nil {
		return err
	}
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
	return nil
}

func agentOf(m *rollout.Machine) string { return m.Daemon(fleet.AgentKind).AgentID }

func (r *run) isInactive(ctx context.Context, agent string) (bool, error) {
	inactive, err := r.Client().InactiveAgents(ctx)
	return slices.ContainsFunc(inactive, func(a client.InactiveAgent) bool { return a.ID == agent }), err
}

func (r *run) reactivate(ctx context.Context, agent string) error {
	if inactive, err := r.isInactive(ctx, agent); err != nil || !inactive {
		return err
	}
	call := &operator.Call_ReactivateAgent{AgentId: &mesos.AgentID{Value: &agent}}
	_, err := r.Client().Operator(ctx, &operator.Call{Type: operator.Call_REACTIVATE_AGENT.Enum(), ReactivateAgent: call})
	return err
}
