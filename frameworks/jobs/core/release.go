package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/release"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Submit applies a submission whose jobs are normalized. If it's a release that has to wait, Submit stores it for later.
// After an error, nothing has changed.
func (c *Core) Submit(s job.Submission) (job.Receipt, error) {
	s.Notes = c.withSetters(s)
	versions, err := c.prepare(s)
	if err != nil {
		return job.Receipt{}, err
	}
	group := c.groupOf(s)
	if group == "" {
		return c.applyAtOnce(s, versions)
	}
	d := c.draftOf(group, s, s.Release.Commit)
	if c.releases.MustWait(d) {
		size := cache.SizeOf(versions) + storedSize(s.Secrets)
		r := c.releases.Enqueue(d, job.QueuedSubmission{Submission: s, Setters: s.Setters, Size: size})
		id := job.ReleaseID{Group: group, Number: r.Number}
		return job.Receipt{Time: c.Now, Versions: map[string]int{}, Gaps: c.findGaps(versions...), Release: id, Queued: true}, nil
	}
	receipt := c.apply(s, versions)
	if c.releases.ChangesMoreThanCounts(d) || c.releases.IsUnrecorded(d) {
		d.Note = receipt.Note
		receipt.Release = job.ReleaseID{Group: group, Number: c.releases.Begin(d).Number}
	}
	return receipt, nil
}

func (c *Core) draftOf(group string, s job.Submission, commit string) *release.Draft {
	d := c.releases.Draft(group, namesIn(s), s.Author)
	d.Commit = commit
	for _, name := range slices.Sorted(maps.Keys(s.Secrets)) {
		if !slices.Equal(s.Secrets[name], c.cache.Secrets[name]) {
			d.Secrets = append(d.Secrets, name)
		}
	}
	return d
}

func namesIn(s job.Submission) []string {
	names := slices.Clone(s.Stop)
	for _, spec := range s.Jobs {
		names = append(names, spec.Name)
	}
	return names
}

// groupOf returns the group that a submission is a release of, or "" if it's none.
func (c *Core) groupOf(s job.Submission) string {
	if s.Release == nil || len(s.Jobs) == 0 || slices.ContainsFunc(s.Jobs, func(spec job.Spec) bool { return !spec.Releasable() }) {
		return ""
	}
	common, owner := job.CommonGroup(namesIn(s)), c.cache.Releases.Owner(s.Jobs[0].Name)
	if strings.HasPrefix(common, owner) {
		return owner
	}
	return common
}

// applyAtOnce applies a submission that doesn't wait for releases. It must not kill a migration, though.
func (c *Core) applyAtOnce(s job.Submission, versions []*job.Version) (job.Receipt, error) {
	submitted := versions[:len(s.Jobs)]
	if !s.Restart && !s.Force {
		changed := slices.DeleteFunc(slices.Clone(submitted), func(v *job.Version) bool {
			return c.cache.Jobs[v.Spec.Name] == nil || has(c.cache.Jobs[v.Spec.Name], v)
		})
		if err := c.checkMigrations(changed); err != nil {
			return job.Receipt{}, err
		}
	}
	drafts := c.draftChanges(submitted, s.Author)
	r := c.apply(s, versions)
	c.recordChanges(drafts)
	c.releases.NoteStopped(s.Stop)
	return r, nil
}

// checkMigrations returns an error if one of some versions would replace a migration that is running.
func (c *Core) checkMigrations(versions []*job.Version) error {
	for _, v := range versions {
		name := v.Spec.Name
		if group := c.cache.Releases.Owner(name); c.cache.Releases[group] != nil && c.releases.RunningMigrations(group, []string{name}) != nil {
			return fmt.Errorf("%w: the migration %s is running; try again when it has ended, or stop it first", job.ErrConflict, name)
		}
	}
	return nil
}

// draftChanges returns a draft for each group with releases that is about to get one of some versions.
func (c *Core) draftChanges(versions []*job.Version, author string) (drafts []*release.Draft) {
	byGroup := map[string][]string{}
	for _, v := range versions {
		if group := c.cache.Releases.Owner(v.Spec.Name); c.cache.Releases[group] != nil && v.Spec.Releasable() {
			byGroup[group] = append(byGroup[group], v.Spec.Name)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		drafts = append(drafts, c.releases.Draft(group, byGroup[group], author))
	}
	return drafts
}

// recordChanges makes a release of each draft that has changed what its group runs. Otherwise, the group's history would be wrong.
func (c *Core) recordChanges(drafts []*release.Draft) {
	for _, d := range drafts {
		if c.releases.ChangesCode(d) {
			c.releases.Begin(d)
		}
	}
}

// reviewReleases takes failed releases back, and begins those whose turn has come.
func (c *Core) reviewReleases() {
	failed, due := c.releases.Review()
	for _, r := range failed {
		c.undoRelease(r)
	}
	for _, r := range due {
		// One change can't both remove a job and add it again, so such a release begins in the next step.
		if !slices.ContainsFunc(c.Out.Change.Removed, func(name string) bool { return slices.Contains(r.Jobs, name) }) {
			c.beginQueued(r)
		}
	}
	if len(failed)+len(due) > 0 { // the next release may not have to wait for this one
		c.WakeAt(c.Now)
	}
}

func (c *Core) beginQueued(r *job.Release) {
	s := r.Queued.Submission
	s.Author, s.Setters = r.Author, r.Queued.Setters
	s.Notes = c.withSetters(s)
	s.Jobs = c.withCurrentDigests(s)
	s.Stop = slices.DeleteFunc(slices.Clone(s.Stop), func(name string) bool { return c.cache.Jobs[name] == nil })
	versions, err := c.prepare(s)
	if err != nil {
		c.releases.End(r, job.Failed, "it couldn't begin: "+err.Error())
		return
	}
	d := c.draftOf(r.Group, s, r.Commit)
	receipt := c.apply(s, versions)
	d.Number, d.Note = r.Number, receipt.Note
	c.releases.Begin(d)
	c.Grant(receipt, r.Queued.Grants)
}

// Grant stores the rights that a request has given to its jobs. If the request waits for its turn, they wait with it.
func (c *Core) Grant(r job.Receipt, g job.Grants) {
	if r.Queued {
		c.releases.Edit(c.cache.Releases[r.Release.Group].Get(r.Release.Number), func(r *job.Release) {
			r.Queued = new(*r.Queued)
			r.Queued.Grants = g
		})
		return
	}
	for _, name := range slices.Sorted(maps.Keys(g.Claims)) {
		j := cmp.Or(c.Job(name), &job.Job{})
		c.SetClaims(name, j.Claims.Renewed(g.Claims[name].Made, g.Claims[name].Exempt))
	}
	for _, name := range slices.Sorted(maps.Keys(g.Heads)) {
		c.SetGrantor(name, g.Heads[name])
	}
}
