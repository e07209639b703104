package job

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"
)

// KeptReleases is how many releases of a group are stored, besides those that wait and those that a rollback would go to.
const KeptReleases = 20

// The phases that only releases have.
const (
	RollingBack Phase = "rolling_back"
	RolledBack  Phase = "rolled_back"
	Skipped     Phase = "skipped" // a later change came before the release's turn
)

// Release is one deployment of a group. A stored release is never modified, only replaced.
type Release struct {
	// Group is the group's name, such as "shop/". Number counts its releases, from 1.
	Group  string `json:"group"`
	Number int    `json:"number"`
	// Time is when the release has begun. While it waits, Time is when it was submitted.
	Time   time.Time `json:"time"`
	Ended  time.Time `json:"ended,omitzero"`
	Author string    `json:"author,omitempty"`
	// Commit is the Git commit of the release's files. It ends with "-dirty" if they had uncommitted changes.
	Commit string `json:"commit,omitempty"`
	// Phase is pending while the release waits for its turn, and then running, paused or rolling_back. In the end, it's succeeded,
	// rolled_back, failed (without going back), stopped or skipped. A failed release still succeeds if its jobs recover.
	Phase Phase `json:"phase"`
	// Message says what the release waits for, or why it hasn't succeeded.
	Message string `json:"message,omitempty"`
	// Note is like Receipt.Note.
	Note string `json:"note,omitempty"`
	// Culprit is the instance whose output may show why the release has failed.
	Culprit string `json:"culprit,omitempty"`
	// Jobs names the jobs that the release deploys or stops.
	Jobs []string `json:"jobs,omitempty"`
	// Versions has the version of each job that belongs to the release, also of those that it hasn't changed.
	Versions map[string]int `json:"versions,omitempty"`
	// Secrets names the secrets that the release has changed. It's dropped with Before.
	Secrets []string `json:"secrets,omitempty"`
	// Migrated names the migrations that have started in the release, whether or not they have succeeded.
	Migrated []string `json:"migrated,omitempty"`
	// Restores is set for a rollback. It's the release that has first deployed these versions.
	Restores int `json:"restores,omitempty"`
	// Previous is the good release that a rollback from this one goes to, or 0.
	Previous int `json:"previous,omitempty"`
	// Fallback is the good release that the group goes back to if this one fails, or 0.
	Fallback int `json:"fallback,omitempty"`
	// Before has the version that each of Jobs then goes back to, or 0 if it stops. It's dropped once that is settled.
	// An inferred release has none, so each of its jobs goes back by itself.
	Before map[string]int `json:"before,omitempty"`
	// Queued is the request of a release that waits. It has secrets, so the API never shows it.
	Queued *QueuedSubmission `json:"queued,omitempty"`
}

// ReleaseRequest makes a Submission a release of its jobs' group, which waits for the release before it.
type ReleaseRequest struct{ Commit string }

// QueuedSubmission is a Submission that the policies have allowed, with the rights that they have given to its jobs.
type QueuedSubmission struct {
	Submission Submission `json:"submission"`
	Grants     Grants     `json:"grants"`
	// Setters is Submission.Setters, which isn't encoded with the submission.
	Setters map[string]Deployer `json:"setters,omitempty"`
	// Size is how many bytes the submission counts as.
	Size int `json:"size"`
}

// ReleaseID identifies a release.
type ReleaseID struct {
	Group  string `json:"group"`
	Number int    `json:"number"`
}

// Finder returns the job with a name, or nil.
type Finder func(name string) *Job

// UnderWay reports whether a release has begun, and hasn't ended.
func (r *Release) UnderWay() bool {
	return r.Phase == Running || r.Phase == Paused || r.Phase == RollingBack
}

// Origin returns the number of the release that has first deployed r's versions.
func (r *Release) Origin() int { return cmp.Or(r.Restores, r.Number) }

// VersionOf returns a job's version in the release. It's nil if the release doesn't have the job, or if the job was purged since.
func (r *Release) VersionOf(j *Job) *Version {
	if r == nil || j == nil || j.Purge {
		return nil
	}
	v := j.Version(r.Versions[j.Name])
	if v == nil || v.Time.After(r.Time) { // a job that is purged and run again reuses the numbers
		return nil
	}
	return v
}

// Migrations returns the batch jobs that the services among some specs come after, directly or through other batch jobs of the list.
func Migrations(specs []*Spec) map[string]bool {
	batch, found := map[string]*Spec{}, map[string]bool{}
	var next []string
	for _, s := range specs {
		if s.Type != Batch {
			next = append(next, s.After...)
		} else if s.Cron == nil {
			batch[s.Name] = s
		}
	}
	for n := 0; n < len(next); n++ {
		if s := batch[next[n]]; s != nil && !found[s.Name] {
			found[s.Name], next = true, append(next, s.After...)
		}
	}
	return found
}

// Migrations returns the migrations among the release's jobs.
func (r *Release) Migrations(find Finder) map[string]bool {
	var specs []*Spec
	for name := range r.Versions {
		if v := r.VersionOf(find(name)); v != nil {
			specs = append(specs, &v.Spec)
		}
	}
	return Migrations(specs)
}

// SameRelease reports whether two versions run the same code with the same settings. It ignores what changes between releases, too:
// the count, the values of secrets, the volumes that the scheduler adds, and the dependencies that a purge removes.
func SameRelease(a, b *Version) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	return reflect.DeepEqual(releasedPart(a.Spec), releasedPart(b.Spec))
}

func releasedPart(s Spec) Spec {
	s.Count, s.After, s.AfterStart, s.Dependencies = nil, nil, nil, nil
	s.Task.Volumes = slices.DeleteFunc(append([]Volume{}, s.Task.Volumes...), func(v Volume) bool { return v.Anonymous })
	return s
}

// Releasable reports whether a job can belong to a release. Dispatches, one-off commands and backups can't.
func (s *Spec) Releasable() bool { return s.DispatchOf == "" && !s.OneOff && !s.RunsRestic() }

// GroupOf returns the innermost group of a job, such as "shop/", or "" if it has none.
func GroupOf(name string) string {
	group, _ := path.Split(name)
	return group
}

// GroupsOf yields the groups of a job, the outermost one first.
func GroupsOf(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for n, c := range name {
			if c == '/' && !yield(name[:n+1]) {
				return
			}
		}
	}
}

// CommonGroup returns the innermost group that has all of some jobs, or "".
func CommonGroup(names []string) (common string) {
	if len(names) == 0 {
		return ""
	}
	for group := range GroupsOf(names[0]) {
		if !slices.ContainsFunc(names, func(name string) bool { return !strings.HasPrefix(name, group) }) {
			common = group
		}
	}
	return common
}

// Releases is a group's releases, the oldest one first.
type Releases []*Release

// Get returns the release with a number, or nil.
func (rs Releases) Get(number int) *Release {
	return rs.last(func(r *Release) bool { return r.Number == number })
}

// Latest returns the last release that has begun, or nil.
func (rs Releases) Latest() *Release {
	return rs.last(func(r *Release) bool { return r.Versions != nil })
}

// LastGood returns the last release that has succeeded, or nil.
func (rs Releases) LastGood() *Release {
	return rs.last(func(r *Release) bool { return r.Phase == Succeeded })
}

// Deployed returns the release that the group's jobs have been given, which may be a failed or unfinished one. It can be nil.
func (rs Releases) Deployed() *Release {
	r := rs.Latest()
	if r != nil && r.Phase == RolledBack {
		return rs.Get(r.Fallback)
	}
	return r
}

// Current returns the good release that all of the group's running jobs are on, or nil if there is none.
func (rs Releases) Current(find Finder) *Release {
	r, running := rs.Deployed(), 0
	if r == nil || r.Phase != Succeeded {
		return nil
	}
	for name := range r.Versions {
		if j := find(name); j != nil && !j.Stopped {
			if running++; !SameRelease(r.VersionOf(j), j.Current()) {
				return nil
			}
		}
	}
	if running == 0 {
		return nil
	}
	return r
}

// RollbackTarget returns the number of the release that a rollback goes to by default, or 0.
func (rs Releases) RollbackTarget() int {
	switch r := rs.Deployed(); {
	case r == nil:
		return 0
	case r.Phase == Succeeded || r.Restores != 0 && r.UnderWay():
		return r.Previous
	default:
		return r.Fallback
	}
}

// Waiting returns the releases that wait for their turn.
func (rs Releases) Waiting() (waiting Releases) {
	for _, r := range rs {
		if r.Phase == Pending {
			waiting = append(waiting, r)
		}
	}
	return waiting
}

// NextNumber returns the number of the group's next release.
func (rs Releases) NextNumber() int {
	if len(rs) == 0 {
		return 1
	}
	return rs[len(rs)-1].Number + 1
}

func (rs Releases) last(match func(*Release) bool) *Release {
	for _, r := range slices.Backward(rs) {
		if match(r) {
			return r
		}
	}
	return nil
}

// essential returns the releases that the group is on, or that it would go back to by default.
func (rs Releases) essential() Releases {
	all := Releases{rs.Latest()}
	if good := rs.LastGood(); good != nil {
		all = append(all, good, rs.Get(good.Previous))
	}
	return slices.DeleteFunc(all, func(r *Release) bool { return r == nil })
}

// With returns a new list in which r replaces the release with its number, or comes last. The list drops old releases.
func (rs Releases) With(r *Release) Releases {
	all := slices.Clone(rs)
	if n := slices.Index(all, rs.Get(r.Number)); n >= 0 {
		all[n] = r
	} else {
		all = append(all, r)
	}
	essential, oldest := all.essential(), all.NextNumber()-KeptReleases
	return slices.DeleteFunc(all, func(o *Release) bool {
		return o.Number < oldest && o.Phase != Pending && !slices.Contains(essential, o)
	})
}

// Groups has the releases of a team, by group.
type Groups map[string]Releases

// After returns the releases after a change. It doesn't modify g.
func (g Groups) After(c Change) Groups {
	if len(c.Releases)+len(c.RemovedGroups) == 0 {
		return g
	}
	next := Groups{}
	maps.Copy(next, g)
	for _, r := range c.Releases {
		next[r.Group] = next[r.Group].With(r)
	}
	for _, group := range c.RemovedGroups {
		delete(next, group)
	}
	return next
}

// All returns the releases of all groups, sorted by group and number.
func (g Groups) All() (all []*Release) {
	for _, group := range slices.Sorted(maps.Keys(g)) {
		all = append(all, g[group]...)
	}
	return all
}

// Owner returns the group whose releases a job belongs to. That's the outermost one that has released the job, or else the job's own.
func (g Groups) Owner(name string) string {
	for group := range GroupsOf(name) {
		if r := g[group].Latest(); r != nil && (r.Versions[name] != 0 || slices.Contains(r.Jobs, name)) {
			return group
		}
	}
	return GroupOf(name)
}

// Numbers returns the versions of a job that some releases refer to.
func (rs Releases) Numbers(name string) (numbers []int) {
	for _, r := range rs {
		numbers = append(numbers, r.Versions[name], r.Before[name])
	}
	return numbers
}

// Released returns the version that a cron job's runs, a job's dispatches and one-off commands use. That's the current one, unless it
// belongs to a release that hasn't succeeded. The result is nil if that release has added the job.
func (g Groups) Released(j *Job) *Version {
	if r := g[g.Owner(j.Name)].Latest(); r != nil && r.VersionOf(j) != nil {
		if before, unsettled := r.Before[j.Name]; unsettled && before != r.Versions[j.Name] {
			return j.Version(before)
		}
	}
	return j.Current()
}

// waitingVersions returns the jobs of the releases that wait, as versions without numbers.
func (g Groups) waitingVersions() (all []*Version) {
	for _, rs := range g {
		for _, r := range rs.Waiting() {
			for _, spec := range r.Queued.Submission.Jobs {
				all = append(all, &Version{Spec: spec})
			}
		}
	}
	return all
}
