package release

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Review moves the releases on. It returns those whose jobs must now go back, and the waiting ones whose turn has come.
func (rs *Releases) Review() (failed, due []*job.Release) {
	rs.forgetPurged()
	var groups []string
	for group, all := range rs.cache.Releases {
		if r := all.Latest(); r != nil && (r.UnderWay() || r.Phase == job.Failed) || len(all.Waiting()) > 0 {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	for _, group := range groups {
		if r := rs.review(rs.cache.Releases[group].Latest()); r != nil {
			failed = append(failed, r)
		} else if r := rs.reviewQueue(group); r != nil {
			due = append(due, r)
		}
	}
	return failed, due
}

// progress is how far the jobs of a release have come.
type progress struct {
	// phases has the phases that the jobs are in.
	phases map[job.Phase]bool
	// culprit is the first job that has failed, and why says how.
	culprit *cache.Entry
	why     string
}

// review updates a release from its jobs. If the release begins to go back, review returns it. r can be nil.
func (rs *Releases) review(r *job.Release) *job.Release {
	if r == nil || !r.UnderWay() && r.Phase != job.Failed {
		return nil
	}
	r = rs.noteMigrations(r)
	p := rs.progressOf(r)
	done := p.why == "" && !p.phases[job.Pending] && !p.phases[job.Running] && !p.phases[job.Paused]
	switch {
	case r.Phase == job.Failed && !done:
	case r.Phase == job.RollingBack:
		rs.reviewRollback(r, p, done)
	case done:
		rs.End(r, job.Succeeded, "")
	case p.why != "" && !rs.anyRuns(r.Jobs):
		rs.End(r, job.Stopped, "its jobs were stopped")
	case p.why != "":
		return rs.fail(r, p)
	case p.phases[job.Paused] && !p.phases[job.Running]:
		rs.enter(r, job.Paused)
	default:
		rs.enter(r, job.Running)
	}
	return nil
}

func (rs *Releases) enter(r *job.Release, phase job.Phase) {
	if r.Phase != phase {
		rs.Edit(r, func(r *job.Release) { r.Phase = phase })
	}
}

func (rs *Releases) progressOf(r *job.Release) progress {
	rs.Look(len(r.Versions))
	p, migrations := progress{phases: map[job.Phase]bool{}}, r.Migrations(rs.cache.Job)
	for _, name := range r.Jobs {
		e := rs.cache.Jobs[name]
		if e == nil { // it was purged, by the release or by somebody else
			if r.Versions[name] != 0 && r.Phase != job.RollingBack && p.why == "" {
				p.why = name + " was purged"
			}
			continue
		}
		phase := phaseIn(e, migrations)
		p.phases[phase] = true
		// A job that waits for a failed one fails too, but it's not the one to blame.
		if why := rs.failure(r, e, phase); why != "" && (p.why == "" || phase != job.Pending && p.culprit == nil) {
			p.why = name + " " + why
			if phase != job.Pending {
				p.culprit = e
			}
		}
	}
	return p
}

// failure says why a job can't complete its part of a release. It returns "" if the job still can.
func (rs *Releases) failure(r *job.Release, e *cache.Entry, phase job.Phase) string {
	deploys := r.Phase != job.RollingBack && r.Versions[e.Name] != 0
	switch {
	case phase == job.Failed && e.Spec().Type == job.Batch:
		return "has failed: " + e.LastRun().Message
	case phase == job.Failed:
		return "has failed: " + e.Deployment.Message
	case deploys && e.Stopped:
		return "was stopped"
	case deploys && (e.Deployment.Rollback && e.Current().Time.After(r.Time) || !job.SameRelease(r.VersionOf(&e.Job), e.Current())):
		return "went " + e.Current().Reason
	case phase == job.Pending && rs.cache.BrokenDependency(e) != "":
		return "can't start: " + rs.cache.BrokenDependency(e)
	}
	return ""
}

// fail ends a release, or returns it if it's to go back.
func (rs *Releases) fail(r *job.Release, p progress) *job.Release {
	r = rs.Edit(r, func(r *job.Release) {
		r.Phase, r.Message = job.RollingBack, p.why
		if e := p.culprit; e != nil && e.LastFailure != nil && !e.LastFailure.Started.IsZero() && e.LastFailure.Version >= r.Versions[e.Name] {
			r.Culprit = e.LastFailure.ID
		}
	})
	if r.Before == nil || p.culprit != nil && !p.culprit.Stopped && !RollsBack(p.culprit) {
		rs.End(r, job.Failed, p.why)
		return nil
	}
	return r
}

// RollsBack reports whether a job's settings let the scheduler undo its update. One that hasn't begun is always undone,
// or it would begin without its migration.
func RollsBack(e *cache.Entry) bool {
	return e.Spec().Type == job.Batch || e.Deployment.Phase == job.Pending || *e.Spec().Update.AutoRollback
}

// reviewRollback ends a release whose jobs have gone back, or can't.
func (rs *Releases) reviewRollback(r *job.Release, p progress, done bool) {
	if p.why != "" {
		rs.End(r, job.Failed, fmt.Sprintf("%s; going back to release %d has failed, too: %s", r.Message, r.Fallback, p.why))
		return
	}
	if !done {
		return
	}
	var stayed []string
	for _, name := range slices.Sorted(maps.Keys(r.Before)) {
		if e := rs.cache.Jobs[name]; e != nil && !e.Stopped && !e.IsUndone() && !job.SameRelease(e.Version(r.Before[name]), e.Current()) {
			stayed = append(stayed, name)
		}
	}
	if len(stayed) > 0 {
		names := strings.Join(stayed, ", ")
		rs.End(r, job.Failed, fmt.Sprintf("%s; all has gone back but %.1000s, whose update doesn't roll back", r.Message, names))
		return
	}
	rs.End(r, job.RolledBack, r.Message)
}

// noteMigrations brings Release.Migrated up to date.
func (rs *Releases) noteMigrations(r *job.Release) *job.Release {
	var migrated []string
	for name := range r.Migrations(rs.cache.Job) {
		e := rs.cache.Jobs[name]
		ran := func(i *job.Instance) bool {
			return i.Run == e.LastRun().Number && !i.Launched.Before(r.Time) && (!i.Started.IsZero() || i.Phase == job.Succeeded)
		}
		if slices.Contains(r.Migrated, name) || slices.ContainsFunc(e.Instances, ran) || slices.ContainsFunc(e.Ended, ran) {
			migrated = append(migrated, name)
		}
	}
	if slices.Sort(migrated); len(migrated) <= len(r.Migrated) {
		return r
	}
	return rs.Edit(r, func(r *job.Release) { r.Migrated = migrated })
}
