// Package release keeps the releases of groups. It decides when a release may begin, when it has succeeded, and when it must go back.
// It changes no jobs: package core does that.
package release

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Releases changes the releases in a cache.
type Releases struct {
	*step.State

	cache *cache.Cache
}

// New returns the Releases for the jobs in a cache.
func New(s *step.State, c *cache.Cache) *Releases { return &Releases{State: s, cache: c} }

// Edit replaces a release with a changed copy, and returns that.
func (rs *Releases) Edit(r *job.Release, change func(*job.Release)) *job.Release {
	next := *r
	change(&next)
	return rs.put(&next)
}

func (rs *Releases) put(r *job.Release) *job.Release {
	rs.cache.Releases[r.Group] = rs.cache.Releases[r.Group].With(r)
	rs.Out.Change.Releases = append(rs.Out.Change.Releases, r)
	rs.Out.Added += sizeOf(r)
	return r
}

// End gives a release its last phase.
func (rs *Releases) End(r *job.Release, phase job.Phase, message string) {
	rs.Edit(r, func(r *job.Release) {
		r.Phase, r.Message, r.Ended, r.Queued = phase, message, rs.Now, nil
		if phase == job.Succeeded || phase == job.RolledBack {
			r.Before, r.Secrets = nil, nil
		}
		if phase == job.Succeeded {
			r.Culprit = ""
		}
	})
	for _, name := range r.Jobs {
		if e := rs.cache.Jobs[name]; e != nil && e.Spec().Cron != nil { // its run may have waited for the release
			rs.cache.Touch(e)
		}
	}
}

// Size returns how many bytes the team's releases count as.
func (rs *Releases) Size() (size int) {
	for _, all := range rs.cache.Releases {
		for _, r := range all {
			size += sizeOf(r)
		}
	}
	return size
}

func sizeOf(r *job.Release) int {
	size := step.MapSize + len(r.Message) + 2*step.ItemSize*(len(r.Versions)+len(r.Jobs)+len(r.Before)+len(r.Secrets))
	if r.Queued != nil {
		size += r.Queued.Size
	}
	return size
}

// Draft is a change of a group that may become a release. Make it before the jobs change, and pass it to Begin afterward.
type Draft struct {
	job.Release

	// history is the group's stored or inferred releases.
	history job.Releases
	former  map[string]former
}

// former is a job as it was before a change. Its versions are nil for a new job.
type former struct {
	current, good *job.Version
	stopped       bool
}

// Draft describes a change of some of a group's jobs.
func (rs *Releases) Draft(group string, names []string, author string) *Draft {
	d := &Draft{Release: job.Release{Group: group, Author: author}, history: rs.cache.Releases[group], former: map[string]former{}}
	d.Jobs = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range d.Jobs {
		if e := rs.cache.Jobs[name]; e != nil && !e.Purge {
			d.former[name] = former{e.Current(), goodVersion(e), e.Stopped}
		}
	}
	if d.history == nil {
		var jobs []*job.Job
		for _, e := range rs.members(d) {
			jobs = append(jobs, &e.Job)
		}
		d.history = job.InferReleases(group, jobs)
	}
	return d
}

// DraftRollback describes a rollback that changes the named jobs.
func (rs *Releases) DraftRollback(back job.GroupRollback, names []string) *Draft {
	d := rs.Draft(back.Target.Group, names, back.Author)
	if rs.cache.Releases[d.Group] == nil {
		d.history = back.Releases
	}
	d.Restores, d.Previous, d.Commit = back.Target.Origin(), back.Target.Previous, back.Target.Commit
	return d
}

// goodVersion returns a job's current version, or its stable one while it's being updated.
func goodVersion(e *cache.Entry) *job.Version {
	if e.CanGoBack() {
		return e.Version(e.Stable)
	}
	return e.Current()
}

// members returns the jobs that can belong to a group's next release, sorted by name.
func (rs *Releases) members(d *Draft) []*cache.Entry {
	rs.Look(len(rs.cache.Jobs))
	latest := cmp.Or(d.history.Latest(), &job.Release{})
	all := rs.cache.Find(func(e *cache.Entry) bool {
		_, named := slices.BinarySearch(d.Jobs, e.Name)
		own := job.GroupOf(e.Name) == d.Group || latest.Versions[e.Name] != 0
		return (named || own) && !e.Purge && e.Spec().Releasable()
	})
	slices.SortFunc(all, func(a, b *cache.Entry) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// ChangesCode reports whether a job of the draft is new, has been started again, or has got other code or settings.
func (rs *Releases) ChangesCode(d *Draft) bool {
	return slices.ContainsFunc(d.Jobs, func(name string) bool {
		e, was := rs.cache.Jobs[name], d.former[name]
		return e != nil && !e.Stopped && (was.stopped || !job.SameRelease(was.current, e.Current()))
	})
}

// ChangesMoreThanCounts reports whether a job of the draft has been stopped, or has got a version that doesn't only scale it.
func (rs *Releases) ChangesMoreThanCounts(d *Draft) bool {
	return rs.ChangesCode(d) || slices.ContainsFunc(d.Jobs, func(name string) bool {
		e, was := rs.cache.Jobs[name], d.former[name]
		if e == nil || was.current == nil {
			return false
		}
		v := e.Current()
		scaled := v.Revision == was.current.Revision && *v.Spec.Count != *was.current.Spec.Count
		return e.Stopped != was.stopped || v.Number != was.current.Number && !scaled
	})
}

// IsUnrecorded reports whether a job of the draft runs code that neither the last good release has, nor one that is under way.
// That happens if a release is replaced by one of other jobs, and its own jobs then finish their updates.
func (rs *Releases) IsUnrecorded(d *Draft) bool {
	if latest := d.history.Latest(); latest == nil || latest.UnderWay() {
		return false
	}
	good := d.history.LastGood()
	return slices.ContainsFunc(d.Jobs, func(name string) bool {
		j := rs.cache.Job(name)
		return j != nil && !j.Stopped && !job.SameRelease(good.VersionOf(j), j.Current())
	})
}

// Begin records a draft, whose jobs have now changed, as a running release. It ends the release that was under way. A draft without
// a number hasn't waited for its turn, so it also skips the releases that wait.
func (rs *Releases) Begin(d *Draft) *job.Release {
	all := rs.store(d)
	r := new(d.Release)
	r.Number, r.Time, r.Phase, r.Versions = cmp.Or(r.Number, all.NextNumber()), rs.Now, job.Running, rs.versions(d)
	if good := all.LastGood(); good != nil {
		r.Fallback, r.Before = good.Number, rs.before(d, good)
		if r.Restores == 0 {
			r.Previous = rs.previous(r, good)
		}
	}
	replaced := fmt.Sprintf("release %d has replaced it", r.Number)
	if latest := all.Latest(); latest != nil && latest.UnderWay() {
		rs.End(rs.noteMigrations(latest), job.Stopped, replaced)
	}
	if d.Number == 0 {
		rs.Skip(d.Group, replaced, func(*job.Release) bool { return true })
	}
	return rs.put(r)
}

// store stores a draft's history, if that was inferred. It returns the group's releases.
func (rs *Releases) store(d *Draft) job.Releases {
	if rs.cache.Releases[d.Group] == nil {
		for _, r := range d.history {
			rs.put(r)
		}
	}
	return rs.cache.Releases[d.Group]
}

// versions returns Release.Versions. It leaves out a job that the draft doesn't name and that has never worked.
func (rs *Releases) versions(d *Draft) map[string]int {
	versions := map[string]int{}
	for _, e := range rs.members(d) {
		_, named := slices.BinarySearch(d.Jobs, e.Name)
		switch {
		case e.Stopped:
		case named:
			versions[e.Name] = e.Current().Number
		case e.Stable != 0 || e.Spec().Type == job.Batch:
			versions[e.Name] = goodVersion(e).Number
		}
	}
	return versions
}

// before returns Release.Before. Where it can, it takes the versions that ran last, because they have the latest counts and secrets.
func (rs *Releases) before(d *Draft, good *job.Release) map[string]int {
	before := map[string]int{}
	for _, name := range d.Jobs {
		switch v, was := good.VersionOf(rs.cache.Job(name)), d.former[name]; {
		case v == nil, was.stopped && rs.cache.Jobs[name].Stopped:
			before[name] = 0
		case job.SameRelease(v, was.good):
			before[name] = was.good.Number
		default:
			before[name] = v.Number
		}
	}
	return before
}

// previous returns Release.Previous. If a release only repeats the last good one, a rollback to that one would change nothing.
func (rs *Releases) previous(r, good *job.Release) int {
	if len(r.Versions) != len(good.Versions) {
		return good.Number
	}
	for name := range r.Versions {
		j := rs.cache.Job(name)
		v, was := r.VersionOf(j), j.Version(r.Before[name])
		if !job.SameRelease(v, good.VersionOf(j)) || was != nil && !maps.EqualFunc(v.Secrets, was.Secrets, slices.Equal) {
			return good.Number
		}
	}
	return good.Previous
}

// forgetPurged drops the releases of the groups whose last job this step has removed.
func (rs *Releases) forgetPurged() {
	if len(rs.Out.Change.Removed) == 0 || len(rs.cache.Releases) == 0 {
		return
	}
	inUse := map[string]bool{}
	for name := range rs.cache.Jobs {
		for group := range job.GroupsOf(name) {
			inUse[group] = true
		}
	}
	for _, group := range slices.Sorted(maps.Keys(rs.cache.Releases)) {
		if !inUse[group] && len(rs.cache.Releases[group].Waiting()) == 0 {
			delete(rs.cache.Releases, group)
			rs.Out.Change.RemovedGroups = append(rs.Out.Change.RemovedGroups, group)
		}
	}
}
