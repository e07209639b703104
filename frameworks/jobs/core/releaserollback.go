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

// RollBackGroup makes a new release out of an earlier one. It doesn't wait for the release that is under way, and runs no migration.
func (c *Core) RollBackGroup(back job.GroupRollback) (job.Receipt, error) {
	group, deployed := back.Target.Group, back.Releases.Deployed()
	receipt := job.Receipt{Deployment: c.NewID(), Time: c.Now, Versions: map[string]int{}}
	if stored := c.cache.Releases[group]; stored != nil && stored.NextNumber() != back.Releases.NextNumber() {
		return receipt, fmt.Errorf("%w: %s has got another release meanwhile; see `mezzo job history %[2]s`", job.ErrConflict, group)
	}
	if len(back.Versions)+len(back.Stop) == 0 {
		if deployed.Origin() != back.Target.Origin() && deployed.Phase == job.Succeeded {
			return receipt, fmt.Errorf("%w: going back to release %d would change no job, because secrets keep their current values; "+
				"store a secret's earlier value again, or name an earlier release", job.ErrConflict, back.Target.Number)
		}
		if deployed.Origin() == back.Target.Origin() && len(back.Releases.Waiting()) == 0 { // so that a repeated request does no harm
			receipt.Release = job.ReleaseID{Group: group, Number: deployed.Number}
			return receipt, nil
		}
	}
	versions, err := c.prepareRollback(back)
	if err != nil {
		return receipt, err
	}
	d := c.releases.DraftRollback(back, c.namesOfRollback(back, versions))
	receipt.Gaps, receipt.Note = c.findGaps(versions...), c.openingNote(versions)
	migrations := c.migrationsAmong(group, slices.AppendSeq(slices.Clone(back.Stop), maps.Keys(back.Target.Versions)))
	maps.Copy(migrations, back.Target.Migrations(c.Job))
	c.restoreVersions(versions, back.Stop, migrations, receipt.Deployment)
	for _, v := range versions {
		if e := c.cache.Jobs[v.Spec.Name]; v.Spec.Type == job.Batch && v.Spec.Cron == nil && !migrations[e.Name] {
			c.Runs.Start(e)
		}
		receipt.Versions[v.Spec.Name] = v.Number
	}
	if len(back.Stopped) > 0 {
		stopped := job.Shorten("these jobs stay stopped: " + strings.Join(back.Stopped, ", "))
		receipt.Note = job.JoinNotes(receipt.Note, stopped)
	}
	receipt.Release = job.ReleaseID{Group: group, Number: c.releases.Begin(d).Number}
	return receipt, nil
}

// namesOfRollback returns the jobs that a rollback waits for: those that it changes, and those that are on their way back already.
func (c *Core) namesOfRollback(back job.GroupRollback, versions []*job.Version) []string {
	names := slices.Clone(back.Stop)
	for name := range back.Target.Versions {
		if j := c.Job(name); j != nil && !j.Stopped && j.Deployment.Phase.Active() {
			names = append(names, name)
		}
	}
	for _, v := range versions {
		if strings.HasPrefix(v.Spec.Name, back.Target.Group) {
			names = append(names, v.Spec.Name)
		}
	}
	return names
}

// migrationsAmong returns those of some jobs of a group that are migrations. The group's others may belong to another project.
func (c *Core) migrationsAmong(group string, names []string) map[string]bool {
	migrations := c.cache.Migrations(group)
	maps.DeleteFunc(migrations, func(name string, _ bool) bool { return !slices.Contains(names, name) })
	return migrations
}

// prepareRollback checks a rollback, and returns the versions that it results in. They have the current values of their secrets.
func (c *Core) prepareRollback(back job.GroupRollback) (versions []*job.Version, err error) {
	for _, earlier := range back.Versions {
		e, err := c.cache.Get(earlier.Spec.Name)
		if err != nil {
			return nil, err
		}
		v := c.copyOf(e, earlier)
		v.Author, v.Reason = back.Author, fmt.Sprintf("back to version %d, of release %d", earlier.Number, back.Target.Number)
		if v.Secrets, err = cache.SecretsOf(&v.Spec, c.cache.Secrets); err != nil {
			return nil, err
		}
		v.Revision = e.RevisionOf(v)
		versions = append(versions, v)
	}
	s := job.Submission{Stop: back.Stop, Author: back.Author}
	versions = c.restartDependents(s, versions)
	return versions, cmp.Or(c.checkTargets(s), c.checkVersions(versions, s))
}

// undoRelease takes the jobs of a failed release back to what they ran before.
func (c *Core) undoRelease(r *job.Release) {
	var versions []*job.Version
	var added []string
	migrations := c.migrationsAmong(r.Group, r.Jobs)
	for _, name := range slices.Sorted(maps.Keys(r.Before)) {
		switch e, number := c.cache.Jobs[name], r.Before[name]; {
		case e == nil || e.Purge || e.Stopped && r.Versions[name] != 0 && !migrations[name]: // somebody else has stopped it
		case !e.Stopped && (number == r.Versions[name] || !release.RollsBack(e)):
		case !e.Stopped && job.SameRelease(e.Version(number), e.Current()) && !job.SameRelease(r.VersionOf(&e.Job), e.Current()):
			// Somebody has rolled it back already.
		case e.Version(number) == nil:
			added = append(added, name)
		default:
			versions = append(versions, c.versionBefore(r, e))
		}
	}
	if !c.cache.HasRoomFor(versions...) {
		c.releases.End(r, job.Failed, fmt.Sprintf("%s; there is no room to go back, because a team can have %d MiB of versions",
			r.Message, cache.MaxHistory>>20))
		return
	}
	secrets := c.secretsBefore(r)
	c.restoreVersions(versions, added, migrations, c.NewID())
	for _, v := range versions {
		e := c.cache.Jobs[v.Spec.Name]
		e.Deployment.Rollback = true
		if earlier := e.Version(r.Before[e.Name]); v.Spec.Type != job.Batch {
			v.Previous, e.Stable = cmp.Or(earlier.Previous, earlier.Number), earlier.Number // never back to the failed release
			e.Deployment.Trial = e.Deployment.Trial && e.CanGoBack()
			c.Rollouts.SetPhase(e, job.Running, "") // a rollback doesn't wait for other jobs
		}
	}
	s := job.Submission{Secrets: secrets}
	if users, err := c.prepare(s); err == nil && len(secrets) > 0 { // without room for the versions, the new values stay
		c.apply(s, users)
	}
}

// secretsBefore returns the earlier values of the secrets that a release has changed, and that nobody has changed since.
func (c *Core) secretsBefore(r *job.Release) map[string][]byte {
	secrets := map[string][]byte{}
	for _, name := range r.Jobs {
		j := c.Job(name)
		released := r.VersionOf(j)
		if released == nil || j.Version(r.Before[name]) == nil {
			continue
		}
		for secret, old := range j.Version(r.Before[name]).Secrets {
			if slices.Contains(r.Secrets, secret) && slices.Equal(released.Secrets[secret], c.cache.Secrets[secret]) {
				secrets[secret] = old
			}
		}
	}
	return secrets
}

// versionBefore returns the version that a job gets when a release fails. It has the secrets that the job had before the release,
// unless somebody has changed them since.
func (c *Core) versionBefore(r *job.Release, e *cache.Entry) *job.Version {
	earlier, released := e.Version(r.Before[e.Name]), cmp.Or(r.VersionOf(&e.Job), e.Current())
	v := c.copyOf(e, job.WithScaledCount(*earlier, released, e.Current()))
	v.Author, v.Reason = "", fmt.Sprintf("back to version %d, because release %d failed: %s", earlier.Number, r.Number, r.Message)
	ranLast := earlier.Number >= released.Previous && maps.EqualFunc(released.Secrets, e.Current().Secrets, slices.Equal)
	if current, err := cache.SecretsOf(&v.Spec, c.cache.Secrets); err == nil && !ranLast {
		v.Secrets = current
		v.Revision = e.RevisionOf(v)
	}
	return v
}

// restoreVersions deploys copies of earlier versions without running a batch job, and stops the added jobs. A migration that runs goes on.
func (c *Core) restoreVersions(versions []*job.Version, added []string, migrations map[string]bool, deployment string) {
	for _, name := range slices.Sorted(maps.Keys(migrations)) {
		c.Runs.Undo(c.cache.Jobs[name])
	}
	covered := c.findCovered(versions)
	for _, v := range versions {
		e := c.cache.Jobs[v.Spec.Name]
		if v.Spec.Cron == nil && e.LastRun().Phase == job.Pending {
			c.Runs.Undo(e)
		}
		finished := e.CountOutcomes(job.Succeeded) > 0 && len(e.Instances) == 0
		c.Rollouts.Deploy(e, v, deployment)
		e.Deployment.AutoPromote = e.Deployment.Trial // whoever rolls back doesn't want to wait
		if finished {
			e.CountAsFinished()
		}
		c.releaseWorkers(e)
	}
	c.beginHandovers(covered, false)
	for _, name := range added {
		if e := c.cache.Jobs[name]; !e.Stopped && (!migrations[name] || e.LastRun().Phase != job.Running) {
			c.stop(e, false, deployment)
			c.releaseWorkers(e)
		}
	}
}
