package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
)

// restartTime is how long a daemon may take to start again, and to reach the masters. reconnectTime is only the latter.
const restartTime, reconnectTime = 30 * time.Second, 5 * time.Second

// Pace says how fast a rollout goes.
type Pace struct {
	// Canaries is how many machines of each kind change first. Batch is the size of later batches, or 0 for a tenth of the machines.
	Canaries, Batch int
	// Timeout is how long a machine may take for a step. HealthyFor is how long it's watched afterward.
	Timeout, HealthyFor time.Duration
	// NoTrial leaves out the trial container.
	NoTrial bool
}

// trialTime is how long a daemon runs a revision that isn't confirmed.
func (p Pace) trialTime() time.Duration { return p.Timeout + p.HealthyFor }

// wayBack is how long a machine that is cut off takes to go back by itself.
func (p Pace) wayBack() time.Duration { return p.trialTime() + restartTime }

// BatchSize returns the size of the batches after the first.
func (p Pace) BatchSize(machines int) int { return cmp.Or(p.Batch, max(5, machines/10)) }

// InOrder changes machines in batches, and then those that vote one at a time, the leader last. It stops at the first error.
// change must return only once its machines work again.
func (d *Driver) InOrder(ctx context.Context, machines []*Machine, batchSize int, change func(context.Context, []*Machine) error) error {
	workers := slices.DeleteFunc(slices.Clone(machines), (*Machine).Votes)
	for batch := range slices.Chunk(workers, batchSize) {
		if err := change(ctx, batch); err != nil {
			return err
		}
	}
	for voters := without(machines, workers); len(voters) > 0; {
		next, err := d.nextVoter(ctx, voters)
		if err != nil {
			return err
		}
		if err := change(ctx, []*Machine{next}); err != nil {
			return err
		}
		voters = without(voters, []*Machine{next})
	}
	return nil
}

func without(machines, others []*Machine) []*Machine {
	return slices.DeleteFunc(slices.Clone(machines), func(m *Machine) bool { return slices.Contains(others, m) })
}

// nextVoter waits until one of the machines can be restarted without risking a quorum. It looks for the leader anew each time.
func (d *Driver) nextVoter(ctx context.Context, voters []*Machine) (next *Machine, _ error) {
	_, err := d.await(ctx, d.pace.Timeout, func(s *survey) error {
		next = voters[max(0, slices.IndexFunc(voters, func(m *Machine) bool { return !cmp.Or(s.machines[m.ID], m).Leads() }))]
		return s.checkQuorum(next)
	})
	if err != nil {
		return nil, fmt.Errorf("a master's machine only changes while the others are healthy, but %w", err)
	}
	return next, nil
}

// checkQuorum returns an error unless all masters and job schedulers work, so that those of one machine can restart.
func (s *survey) checkQuorum(next *Machine) error {
	for _, down := range s.down {
		if down.Kind != fleet.AgentKind {
			return fmt.Errorf("the %s %s is down", down.Kind, down.Name)
		}
	}
	own := s.problemsOf(next)
	for daemon, problems := range s.problems {
		// A problem that the machine has, too, doesn't count. Otherwise, no change could fix a problem of all masters.
		if problem := firstNew(problems, own); problem != "" {
			return fmt.Errorf("the %s %s has a problem: %s", daemon.Kind, daemon.Name, problem)
		}
	}
	for _, m := range s.machines {
		for _, d := range m.Daemons {
			if err := isSettled(d.Settings); err != nil && d.Kind != fleet.AgentKind {
				return fmt.Errorf("the %s %s %w", d.Kind, d.Name, err)
			}
		}
	}
	return nil
}
