package core

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// checkWorkers checks that the submitted jobs list only parameterized jobs (workers) in Task.Dispatches. It also calls
// checkHeadsOf for each new or changed worker. The specs map must have all jobs as they would be after the submission.
func (c *Core) checkWorkers(versions []*job.Version, s job.Submission, specs map[string]*job.Spec) error {
	for n := range s.Jobs {
		for _, name := range s.Jobs[n].Task.Dispatches {
			if worker := specs[name]; worker == nil || !worker.IsParameterized() {
				return fmt.Errorf("%w %q: dispatches names %q, but there is no such job with parameter blocks; "+
					"put that job into the same file, or run it first", job.ErrInvalid, s.Jobs[n].Name, name)
			}
		}
	}
	for _, v := range versions {
		e := c.cache.Jobs[v.Spec.Name]
		if !v.Spec.IsParameterized() || e != nil && !e.Purge && reflect.DeepEqual(c.cache.WithoutPurged(*e.Spec()), v.Spec) {
			continue
		}
		if err := c.checkHeadsOf(v, s); err != nil {
			return err
		}
	}
	return nil
}

// checkHeadsOf rejects worker if another user's job (a head) dispatches it, unless the request also submits or stops that head. The
// policies check only the request's sender, so the head could otherwise dispatch a job that its own author isn't allowed to dispatch.
func (c *Core) checkHeadsOf(worker *job.Version, s job.Submission) error {
	for name, head := range c.cache.Jobs {
		if !slices.Contains(head.Workers(), worker.Spec.Name) || head.Author() == worker.Author || slices.Contains(s.Stop, name) {
			continue
		}
		if !slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == name }) {
			return fmt.Errorf("%w: somebody else's head dispatches job %q; submit both jobs together, or first stop the head",
				job.ErrConflict, worker.Spec.Name)
		}
	}
	return nil
}
