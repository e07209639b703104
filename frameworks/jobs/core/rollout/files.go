package rollout

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// If a job's templates form a dependency cycle, changed files restart the job at most MaxRounds times. The count
	// resets once the files haven't changed for the Calm period.
	MaxRounds = 3
	Calm      = time.Hour
)

// stale reports whether an instance can get the latest files only by being replaced.
func stale(i *job.Instance, r *job.Rendering, templates []job.File) bool {
	for n, f := range r.Files {
		if f.Since > i.Templated.Launched && templates[n].OnChange == job.OnChangeRestart {
			return true
		}
	}
	return i.Templated.Undelivered
}

// inRound reports whether an instance has outdated files, and the current round of replacements (see reviewRound) should replace it.
func inRound(e *cache.Entry, i *job.Instance) bool {
	r := e.Rendering(i.Revision)
	return r != nil && i.Templated.Launched < r.Round && stale(i, r, e.TaskOf(i).Templates())
}

// reviewTemplates drops rendered files that are no longer needed, and starts replacing instances whose files have changed.
func (ro *Rollouts) reviewTemplates(e *cache.Entry) {
	if len(e.Renderings) == 0 {
		return
	}
	needed := e.Templating(e.Instances)
	// Drop nothing until the current version's templates are rendered, because it may need an earlier version's last good files.
	if e.Stopped || e.Rendering(e.Current().Revision) != nil || len(e.Spec().Task.Templates()) == 0 {
		e.Renderings = slices.DeleteFunc(slices.Clone(e.Renderings), func(r *job.Rendering) bool {
			return !slices.ContainsFunc(needed, func(v *job.Version) bool { return v.Revision == r.Revision })
		})
		if len(e.Renderings) == 0 {
			e.Renderings = nil // match the store, which decodes an empty list as nil
		}
	}
	for _, v := range needed {
		if r := e.Rendering(v.Revision); r != nil && v.Spec.Type != job.Batch {
			ro.reviewRound(e, *r, v.Spec.Task.Templates())
		}
	}
}

// reviewRound starts a round of replacements for instances with stale files. It first waits for the current deployment
// or round to finish, because otherwise frequent changes would keep replacing only the newest instances. It doesn't
// wait if an instance may need the new files to become ready.
func (ro *Rollouts) reviewRound(e *cache.Entry, r job.Rendering, templates []job.File) {
	busy := e.Deployment.Phase == job.Running && (e.Waiting == "" || e.Waiting == job.WaitingForOffers)
	waiting, stuck := false, false
	for _, i := range e.Instances {
		switch {
		case i.Revision != r.Revision || !job.Live(i) || !stale(i, &r, templates):
		case i.Templated.Launched < r.Round:
			busy = true
		default:
			waiting, stuck = true, stuck || i.Phase == job.Running && i.Unmet != 0 && ro.cache.Due(e, i.Started.Add(step.Patience))
		}
	}
	if r.Loop = ""; waiting && r.Rounds >= MaxRounds {
		seen := map[*cache.Entry]bool{}
		r.Loop = ro.loopThrough(e, e, seen)
		ro.Look(len(seen))
	}
	if waiting && r.Loop == "" && (!busy || stuck) {
		r.Round, r.Rounds = r.Generation, r.Rounds+1
	}
	ro.cache.SetRendering(e, &r)
}

// loopThrough looks for jobs that restart each other in a cycle, because each one's templates read the next one's endpoints.
// If the search leads back to job e, it returns the name of the job in the cycle that reads e's endpoints. Otherwise, it returns "".
func (ro *Rollouts) loopThrough(e, from *cache.Entry, seen map[*cache.Entry]bool) string {
	if from == nil || seen[from] || from.Spec().Type == job.Batch {
		return ""
	}
	seen[from] = true
	for _, r := range from.Renderings {
		v := from.VersionOf(&job.Instance{Revision: r.Revision})
		if v == nil {
			continue
		}
		for n, template := range v.Spec.Task.Templates() {
			if template.OnChange != job.OnChangeRestart && r.Undelivered == "" {
				continue
			}
			for _, name := range r.Files[n].Jobs {
				if name == e.Name {
					return from.Name
				}
				if reader := ro.loopThrough(e, ro.cache.Jobs[name], seen); reader != "" {
					return reader
				}
			}
		}
	}
	return ""
}

// stopStale stops an instance with stale files if it blocks its own replacement, for example with a static port.
// Otherwise, the files could stay stale forever, because a round of replacements has no deadline and nobody watches it.
func (ro *Rollouts) stopStale(e *cache.Entry) {
	since := e.Blocked
	if e.Blocked = (time.Time{}); len(e.Renderings) == 0 || !e.Wanting() {
		return
	}
	n := slices.IndexFunc(e.Instances, func(i *job.Instance) bool {
		return job.Live(i) && inRound(e, i) && ro.fleet.Usable(i.Agent) && slices.ContainsFunc(e.Demands, func(d *placement.Demand) bool { return d.Version.Revision == i.Revision })
	})
	if n < 0 {
		return
	}
	if _, stuck := ro.stuck(e, func(i *job.Instance) bool { return !inRound(e, i) }); !stuck {
		return
	}
	if e.Blocked = step.Earlier(since, ro.Now); !ro.cache.Due(e, e.Blocked.Add(roomPatience)) {
		return
	}
	old := e.Instances[n]
	if ro.awaitedPeer(e, old) >= 0 {
		return
	}
	if ro.placerWithout(e, e.VersionOf(old), job.Without(e.Instances, []*job.Instance{old})).BestFor(old.Index) != nil {
		ro.cache.Dismiss(old, "its files have changed, and it stops first, because there is no room for its replacement")
	}
}
