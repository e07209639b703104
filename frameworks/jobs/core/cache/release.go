package cache

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Job returns the job with a name, or nil.
func (c *Cache) Job(name string) *job.Job {
	if e := c.Jobs[name]; e != nil {
		return &e.Job
	}
	return nil
}

// IsUndone reports whether the release of a migration's last run was rolled back.
func (e *Entry) IsUndone() bool { return e.Undone != 0 && e.Undone == e.LastRun().Number }

// GoesBackWhole reports whether a job belongs to a release that is under way, and that decides what goes back if the job fails.
func (c *Cache) GoesBackWhole(e *Entry) bool {
	r := c.Releases[c.Releases.Owner(e.Name)].Latest()
	return r != nil && r.UnderWay() && r.Before != nil && slices.Contains(r.Jobs, e.Name) && r.Before[e.Name] != r.Versions[e.Name]
}

// Migrations returns the batch jobs of a group that its services come after, or did in its latest release.
func (c *Cache) Migrations(group string) map[string]bool {
	c.Look(len(c.Jobs))
	var specs []*job.Spec
	latest := c.Releases[group].Latest()
	for name, e := range c.Jobs {
		if !strings.HasPrefix(name, group) {
			continue
		}
		specs = append(specs, e.Spec())
		if v := latest.VersionOf(&e.Job); v != nil {
			specs = append(specs, &v.Spec)
		}
	}
	return job.Migrations(specs)
}

// RepeatMigrations makes the next deployment run the migrations of a job's group again, because one of the job's volumes has other data.
// Services that have finished count as migrations here.
func (c *Cache) RepeatMigrations(name string) {
	group := c.Releases.Owner(name)
	if group == "" {
		return
	}
	migrations := c.Migrations(group)
	for _, e := range c.Find(func(e *Entry) bool {
		return migrations[e.Name] || strings.HasPrefix(e.Name, group) && e.CountOutcomes(job.Succeeded) > 0
	}) {
		if owner := c.Releases.Owner(e.Name); owner != group && c.Releases[owner] != nil { // another project, in a subgroup
			continue
		}
		e.Outdated = true
		c.Modify(e)
	}
}

// awaitedMigration returns the unfinished migration of the release that removes a job, or "". A job that came after the migration keeps
// running until that ends, like the release's other services. Otherwise, a renamed service would be down for as long.
func (c *Cache) awaitedMigration(e *Entry) string {
	r := c.Releases[c.Releases.Owner(e.Name)].Latest()
	if r == nil || r.Phase != job.Running || r.Versions[e.Name] != 0 || !e.StopTime.Equal(r.Time) {
		return ""
	}
	for _, name := range e.Spec().After {
		if o := c.Jobs[name]; o != nil && slices.Contains(r.Jobs, name) && o.Spec().Type == job.Batch && o.LastRun().Phase.Active() {
			c.Due(e, c.Now.Add(stopMargin)) // nothing else wakes e if the release ends first
			return name
		}
	}
	return ""
}
