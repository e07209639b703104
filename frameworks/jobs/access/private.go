package access

import (
	"context"
	"fmt"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// decidePrivateNetworks denies each step that joins another group's own network as GROUP_NAME, unless the caller may run the jobs
// on that network. Otherwise, whoever may deploy one project could enter the internal networks of all others.
func (t *Team) decidePrivateNetworks(ctx context.Context, steps []step, all []verdict) error {
	state := t.state()
	joiners := joinedNetworks(state, steps, all)
	if len(joiners) == 0 {
		return nil
	}
	var objects []object
	var networks []job.PrivateNetwork
	for _, j := range state.Jobs() {
		for _, n := range j.Spec().Task.PrivateNetworks {
			if !n.Shared && len(joiners[n.ID]) > 0 {
				objects, networks = append(objects, t.storedOrNot(j, replacing, j.Name)), append(networks, n)
			}
		}
	}
	verdicts, err := t.decide(ctx, authorizer.RunJob, objects)
	for n, v := range verdicts {
		if id := networks[n].ID; !v.allowed {
			why := fmt.Sprintf("the network %s belongs to jobs that you may not run; to share it, their file must give it that name", id)
			for _, place := range joiners[id] {
				all[place] = verdict{reason: why, revision: v.revision}
			}
			delete(joiners, id)
		}
	}
	return err
}

// joinedNetworks maps the IDs of networks to the allowed steps that newly join them from another group.
func joinedNetworks(state *job.State, steps []step, all []verdict) map[string][]int {
	joiners := map[string][]int{}
	for place, s := range steps {
		o, isJob := s.object.(*jobObject)
		if !isJob || !all[place].allowed {
			continue
		}
		spec, stored := &o.version.Spec, state.Job(s.job)
		for _, n := range spec.Task.PrivateNetworks {
			group, _, hasOwner := strings.Cut(n.ID, "_")
			if hasOwner && !spec.Preview && group != spec.Group() && (stored == nil || !stored.Spec().Task.IsOn(n.ID)) {
				joiners[n.ID] = append(joiners[n.ID], place)
			}
		}
	}
	return joiners
}
