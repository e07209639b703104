package access

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// An alias attracts requests as a job's name does. So it's decided like that name, and every rule about names applies to it. Otherwise,
// whoever may run one job could get the requests for the others.

// aliasClaim is a job that the caller must be allowed to run, because a step adds an alias.
type aliasClaim struct {
	step  int
	alias string
	job   *jobObject
}

// decideAliases replaces the verdicts about the allowed steps that add an alias which isn't the caller's to take.
func (t *Team) decideAliases(ctx context.Context, steps []step, all []verdict) error {
	state := t.state()
	var claims []aliasClaim
	var objects []object
	for n, s := range steps {
		o, isJob := s.object.(*jobObject)
		if !isJob || !all[n].allowed {
			continue
		}
		for _, alias := range addedAliases(state.Job(s.job), &o.version.Spec) {
			for _, other := range t.jobsBehind(state, o, alias) {
				claims, objects = append(claims, aliasClaim{n, alias, other}), append(objects, other)
			}
		}
	}
	if len(claims) == 0 {
		return nil
	}
	verdicts, err := t.decide(ctx, authorizer.RunJob, objects)
	for n, v := range verdicts {
		if c := claims[n]; !v.allowed {
			why := fmt.Sprintf("its alias %s needs the right to run %s", c.alias, jobID(c.job.version.Spec.Name))
			if v.reason != "" {
				why += ": " + v.reason
			}
			all[c.step] = verdict{reason: why, revision: v.revision}
		}
	}
	return err
}

// addedAliases returns those that a stored job, which can be nil, doesn't have yet.
func addedAliases(stored *job.Job, s *job.Spec) []string {
	return slices.DeleteFunc(slices.Clone(s.Aliases), func(alias string) bool {
		return stored != nil && slices.Contains(stored.Spec().Aliases, alias)
	})
}

// jobsBehind returns a job under the name of one of its aliases, and the other jobs that have this name or alias.
func (t *Team) jobsBehind(state *job.State, o *jobObject, alias string) []*jobObject {
	own, v, renamed := o.version.Spec.Name, *o.version, *o
	v.Spec.Name, renamed.version = job.NameOfAlias(own, alias), &v
	all := []*jobObject{&renamed}
	for _, j := range append(state.JobsWithAlias(path.Dir(own), alias), state.Job(v.Spec.Name)) {
		if j != nil && j.Name != own {
			other := t.stored(j)
			other.operation = replacing
			all = append(all, other)
		}
	}
	return all
}
