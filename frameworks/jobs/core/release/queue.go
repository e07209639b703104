package release

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Enqueue makes a draft wait for its turn. It skips the waiting releases that have one of the same jobs, because the newest one wins.
// Those of other jobs of the group keep their places.
func (rs *Releases) Enqueue(d *Draft, q job.QueuedSubmission) *job.Release {
	r := new(d.Release)
	r.Number, r.Time, r.Phase, r.Queued = rs.store(d).NextNumber(), rs.Now, job.Pending, &q
	r.Message = rs.Blocker(d.Group, d.Jobs)
	rs.Skip(d.Group, fmt.Sprintf("release %d has replaced it", r.Number), func(o *job.Release) bool {
		return slices.ContainsFunc(o.Jobs, func(name string) bool { return slices.Contains(r.Jobs, name) })
	})
	return rs.put(r)
}

// Skip ends the waiting releases of a group that match.
func (rs *Releases) Skip(group, why string, match func(*job.Release) bool) {
	for _, r := range rs.cache.Releases[group].Waiting() {
		if match(r) {
			rs.End(r, job.Skipped, why)
		}
	}
}

// NoteStopped skips the waiting releases that would start a group again, after somebody has stopped the named jobs.
func (rs *Releases) NoteStopped(names []string) {
	for _, name := range names {
		rs.Skip(rs.cache.Releases.Owner(name), "the group was stopped", func(r *job.Release) bool {
			released := slices.Collect(maps.Keys(cmp.Or(rs.cache.Releases[r.Group].Latest(), r).Versions))
			wasLast := slices.Contains(released, name) && !rs.anyRuns(released)
			return (wasLast || slices.Contains(r.Jobs, name)) && !rs.anyRuns(r.Jobs)
		})
	}
}

// anyRuns reports whether one of the named jobs exists, and isn't stopped.
func (rs *Releases) anyRuns(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return rs.cache.Jobs[name] != nil && !rs.cache.Jobs[name].Stopped })
}

// MustWait reports whether a new release of some jobs can't begin now.
func (rs *Releases) MustWait(d *Draft) bool {
	return len(rs.cache.Releases[d.Group].Waiting()) > 0 || rs.Blocker(d.Group, d.Jobs) != ""
}

// Blocker says what a release of some jobs has to wait for. It returns "" if the release can begin.
func (rs *Releases) Blocker(group string, names []string) string {
	latest := rs.cache.Releases[group].Latest()
	if running := rs.RunningMigrations(group, names); len(running) > 0 {
		return "the migration " + strings.Join(running, ", ") + " to end"
	}
	if latest == nil || latest.Phase != job.Running && latest.Phase != job.RollingBack || rs.isStuck(latest) {
		return ""
	}
	return fmt.Sprint("release ", latest.Number)
}

// RunningMigrations returns those of some jobs of a group that are migrations, and that have an instance.
func (rs *Releases) RunningMigrations(group string, names []string) (running []string) {
	busy := func(name string) bool {
		e := rs.cache.Jobs[name]
		return e != nil && e.LastRun().Phase == job.Running && slices.ContainsFunc(e.Instances, job.Live)
	}
	if !slices.ContainsFunc(names, busy) {
		return nil
	}
	migrations := rs.cache.Migrations(group)
	for _, name := range names {
		if busy(name) && migrations[name] {
			running = append(running, name)
		}
	}
	return running
}

// isStuck reports whether all unfinished jobs of a release have been waiting for a while, as for room or for promotion. The next release
// then replaces it, since that one may be the remedy.
func (rs *Releases) isStuck(r *job.Release) bool {
	migrations, since := r.Migrations(rs.cache.Job), r.Time
	for _, name := range r.Jobs {
		e := rs.cache.Jobs[name]
		if e == nil {
			continue
		}
		moving := e.Waiting == "" || e.Waiting == job.WaitingForOffers || e.Pulling != (job.Pull{})
		if phase := phaseIn(e, migrations); moving && phase.Active() && phase != job.Paused {
			return false
		}
		since = slices.MaxFunc([]time.Time{since, e.Deployment.Progress, e.LastRun().Ended}, time.Time.Compare)
	}
	if due := since.Add(step.Patience); due.After(rs.Now) {
		rs.WakeAt(due)
		return false
	}
	return true
}

// reviewQueue returns the first release that waits, if its turn has come. It keeps the messages of the others up to date.
func (rs *Releases) reviewQueue(group string) *job.Release {
	waiting := rs.cache.Releases[group].Waiting()
	if len(waiting) == 0 {
		return nil
	}
	why := rs.Blocker(group, waiting[0].Jobs)
	for _, r := range waiting {
		if why == "" {
			return r
		}
		if why != r.Message {
			rs.Edit(r, func(r *job.Release) { r.Message = why })
		}
		why = fmt.Sprint("release ", r.Number)
	}
	return nil
}

// phaseIn returns how far a job is with its part of a release. Of the batch jobs, only migrations have a part.
func phaseIn(e *cache.Entry, migrations map[string]bool) job.Phase {
	switch {
	case e.Stopped || e.Spec().Type != job.Batch:
		return e.Deployment.Phase
	case !migrations[e.Name] || e.IsUndone():
		return job.Succeeded
	}
	return e.LastRun().Phase
}
