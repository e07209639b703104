package rollout

import (
	"context"
	"errors"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
)

// prepare returns the first batches, which begin with a machine that can run the trial container. It changes nothing.
func (r *run) prepare(ctx context.Context) (canaries [][]*Machine, _ error) {
	voters := slices.DeleteFunc(slices.Clone(r.affected), func(m *Machine) bool { return !m.Votes() })
	if len(voters) > 0 {
		if _, err := r.nextVoter(ctx, voters); err != nil {
			return nil, err
		}
	}
	var untested [][]*Machine
	for _, k := range r.Kinds {
		workers := without(k.machines, voters)
		if !k.changes() || len(workers) == 0 {
			continue
		}
		if first := r.firstThatCanTry(ctx, workers); first != nil {
			workers = slices.Insert(without(workers, []*Machine{first}), 0, first)
			canaries = append(canaries, workers[:min(len(workers), r.pace.Canaries)])
		} else {
			untested = append(untested, workers[:min(len(workers), r.pace.Canaries)])
		}
	}
	if len(canaries) > 0 || r.pace.NoTrial || !slices.ContainsFunc(r.affected, hasAgent) {
		return append(canaries, untested...), nil
	}
	if first := r.firstThatCanTry(ctx, slices.DeleteFunc(slices.Clone(voters), (*Machine).Leads)); first != nil {
		return slices.Insert(untested, 0, []*Machine{first}), nil
	}
	if r.firstThatCanTry(ctx, voters) != nil { // only the leader can, and it still goes last
		return untested, nil
	}
	return nil, errors.New("no machine that would change can run the trial container; to go on without it, pass --no-trial")
}

func hasAgent(m *Machine) bool { return m.Daemon(fleet.AgentKind) != nil }

func (r *run) firstThatCanTry(ctx context.Context, machines []*Machine) *Machine {
	if i := slices.IndexFunc(machines, func(m *Machine) bool { return r.testers[m].rehearse(ctx) }); i >= 0 {
		return machines[i]
	}
	return nil
}
