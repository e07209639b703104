package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/rollout"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Rollback deploys an earlier version again.
func (c *Core) Rollback(name string, r job.Rollback) (job.Receipt, error) {
	e, err := c.cache.Get(name)
	if err != nil {
		return job.Receipt{}, err
	}
	earlier := r.Target(&e.Job)
	if earlier == nil {
		return job.Receipt{}, fmt.Errorf("earlier version of job %q: %w; see `mezzo job history %[1]s`", name, job.ErrNotFound)
	}
	v := c.copyOf(e, earlier)
	v.Author, v.Owner = r.Author, cmp.Or(v.Spec.Person, r.Author)
	note, err := c.Rollouts.ChooseSecrets(e, v, r.OldSecrets)
	if err != nil {
		return job.Receipt{}, err
	}
	v.Reason = rollout.WithNote(fmt.Sprintf("back to version %d", v.Number), note)
	versions := []*job.Version{v}
	if err := cmp.Or(c.checkVersions(versions, job.Submission{}), c.checkMigrations(versions)); err != nil {
		return job.Receipt{}, err
	}
	id, covered, gaps, drafts := c.NewID(), c.findCovered(versions), c.findGaps(v), c.draftChanges(versions, r.Author)
	note = job.JoinNotes(c.openingNote(versions), note)
	switch current := e.Current(); {
	case c.cache.GoesBackWhole(e) && job.SameRelease(v, c.cache.Releases.Released(&e.Job)) && !job.SameRelease(v, current):
		drafts, note = nil, job.JoinNotes(note, "that fails the job's release; see `mezzo job history "+c.cache.Releases.Owner(name)+"`")
	case v.Revision == current.Revision && *v.Spec.Count != *current.Spec.Count:
		note = job.JoinNotes(note, "that only undoes a change of the count; to go further back, name a version")
	}
	if c.Rollouts.Deploy(e, v, id); v.Spec.Type == job.Batch && v.Spec.Cron == nil {
		c.Runs.Start(e)
	}
	c.beginHandovers(covered, false)
	c.releaseWorkers(e)
	e.Deployment.AutoPromote = e.Deployment.Trial // whoever rolls back doesn't want to wait
	c.recordChanges(drafts)
	return job.Receipt{Deployment: id, Time: c.Now, Versions: map[string]int{name: v.Number}, Note: note, Gaps: gaps}, nil
}

// copyOf returns an earlier version as it would be deployed again: without purged dependencies, and with the job's anonymous volumes.
func (c *Core) copyOf(e *cache.Entry, earlier *job.Version) *job.Version {
	v := *earlier
	v.Spec = c.cache.WithoutPurged(v.Spec)
	if inheritVolumes(&v.Spec, e.Spec()); len(v.Spec.Task.Volumes) > len(earlier.Spec.Task.Volumes) {
		v.Revision = e.RevisionOf(&v)
	} else {
		v.Spec.Task.Volumes = earlier.Spec.Task.Volumes // the revision stays, so its volumes must, too
	}
	return &v
}

// openingNote names the jobs that a rollback makes more open, or returns "". People roll back for the code, and wouldn't expect that.
func (c *Core) openingNote(versions []*job.Version) string {
	var names []string
	for _, v := range versions {
		if c.cache.Jobs[v.Spec.Name].Spec().Opens(&v.Spec) {
			names = append(names, v.Spec.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return job.Shorten("these jobs become MORE OPEN, as they had no protected route or private network then: " + strings.Join(names, ", "))
}
