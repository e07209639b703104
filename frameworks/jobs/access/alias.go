package access

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A request can reach a job through an alias as well as through its name. So the scheduler checks each alias against the policies
// as if it were a job's name. Without this check, anyone who may run one job could use an alias to take another job's requests.

// aliasClaim is an alias being added to a job by one step of a request.
type aliasClaim struct {
	step int
	job  *jobObject
	groupAlias
}

type groupAlias struct{ group, alias string }

// decideAliases checks the aliases that each step adds. If the caller may not take an alias, it changes the step's verdict to a denial.
func (t *Team) decideAliases(ctx context.Context, steps []step, all []verdict) error {
	state := t.state()
	var claims []aliasClaim
	for n, s := range steps {
		if o, isJob := s.object.(*jobObject); isJob && all[n].allowed {
			for _, alias := range addedAliases(state.Job(s.job), &o.version.Spec) {
				claims = append(claims, aliasClaim{n, o, groupAlias{path.Dir(o.version.Spec.Name), alias}})
			}
		}
	}
	holders, err := t.deniedHolders(ctx, state, claims)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(claims, remoteauth.MaxObjects) {
		objects := make([]object, len(some))
		for n, c := range some {
			objects[n] = c.renamed()
		}
		verdicts, err := t.decide(ctx, authorizer.RunJob, objects)
		if err != nil {
			return err
		}
		for n, c := range some {
			if d, found := c.obstacle(verdicts[n], holders[c.groupAlias]); found {
				all[c.step] = d.forAlias(c.alias)
			}
		}
	}
	return nil
}

// renamed returns a copy of the job, with the alias as its name.
func (c aliasClaim) renamed() *jobObject {
	v, renamed := *c.job.version, *c.job
	v.Spec.Name, renamed.version = job.NameOfAlias(v.Spec.Name, c.alias), &v
	return &renamed
}

type deniedJob struct {
	name string
	verdict
}

// obstacle returns a job that blocks the claim, if any. To take an alias, the caller needs permission to run every other job that uses
// it. The caller also needs permission to run this job with the alias as its name; the first argument is the verdict on that.
func (c aliasClaim) obstacle(renamed verdict, holders []deniedJob) (_ deniedJob, found bool) {
	own := c.job.version.Spec.Name
	for _, d := range holders {
		if d.name != own {
			return d, true
		}
	}
	return deniedJob{job.NameOfAlias(own, c.alias), renamed}, !renamed.allowed
}

func (d deniedJob) forAlias(alias string) verdict {
	why := fmt.Sprintf("its alias %s needs the right to run %s", alias, jobID(d.name))
	if d.reason != "" {
		why += ": " + d.reason
	}
	return verdict{reason: why, revision: d.revision}
}

// deniedHolders maps each claimed alias to the stored jobs that already use it (as a name or an alias) and that the caller may not run.
// It checks each stored job only once, because a thousand new jobs can share their aliases with a thousand stored jobs.
func (t *Team) deniedHolders(ctx context.Context, state *job.State, claims []aliasClaim) (map[groupAlias][]deniedJob, error) {
	var objects []object
	var holders []*job.Job
	held, seen := map[*job.Job][]groupAlias{}, map[groupAlias]bool{}
	for _, c := range claims {
		if seen[c.groupAlias] {
			continue
		}
		seen[c.groupAlias] = true
		named := state.Job(job.NameOfAlias(c.job.version.Spec.Name, c.alias))
		for _, j := range append(state.JobsWithAlias(c.group, c.alias), named) {
			if j != nil && held[j] == nil {
				holders, objects = append(holders, j), append(objects, t.storedOrNot(j, replacing, j.Name))
			}
			held[j] = append(held[j], c.groupAlias)
		}
	}
	verdicts, err := t.decide(ctx, authorizer.RunJob, objects)
	denied := map[groupAlias][]deniedJob{}
	for n, v := range verdicts {
		for _, alias := range held[holders[n]] {
			if !v.allowed {
				denied[alias] = append(denied[alias], deniedJob{holders[n].Name, v})
			}
		}
	}
	return denied, err
}

func addedAliases(stored *job.Job, s *job.Spec) []string {
	return slices.DeleteFunc(s.AllAliases(), func(alias string) bool {
		return stored != nil && slices.Contains(stored.Spec().AllAliases(), alias)
	})
}
