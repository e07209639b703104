package transfer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// failureLife is how long to keep the record of a volume that couldn't be created, so that users can see why.
const failureLife = time.Hour

// Series describes the backups of one volume.
type Series struct {
	job.Backup

	// Owner is the job with the backup block.
	Owner job.Spec
	// Name is the value for job.Backups.Series: "JOB/INDEX", or "JOB/HOST" for a system job.
	Name string
	// Volume is the name of the volume that is backed up.
	Volume string
}

// seriesOf returns a volume's backup series, or nil if none of the volume's jobs has a backup block for it.
func (ts *Transfers) seriesOf(r *job.LocalVolume) *Series {
	var backed []*job.Job
	for _, j := range ts.volumes.Naming(r.Name) {
		if blockOf(j, r.Name).Backup != nil {
			backed = append(backed, j)
		}
	}
	if len(backed) == 0 {
		return nil
	}
	slices.SortStableFunc(backed, func(a, b *job.Job) int { return step.Rank(a.Stopped) - step.Rank(b.Stopped) })
	users := ts.usersOf([]*job.LocalVolume{r})
	for _, j := range backed {
		s := &Series{Backup: *blockOf(j, r.Name).Backup, Owner: *j.Spec(), Name: j.Name + "/0", Volume: r.Name}
		n := slices.IndexFunc(users, func(u volume.User) bool { return u.Job == j.Name })
		switch {
		case n >= 0 && users[n].Index < 0:
			s.Name = j.Name + "/" + ts.fleet.Locate(r.At).Host
		case n >= 0:
			s.Name = j.Name + "/" + strconv.Itoa(users[n].Index)
		case len(users) > 0: // only other jobs use the volume; if no job does (after a restore or import), the name keeps index 0
			continue
		}
		s.Name = cmp.Or(r.Backups.Series, s.Name)
		return s
	}
	return nil
}

// reviewSchedules brings each volume's schedule up to date with its job, and starts the backups that are due.
func (ts *Transfers) reviewSchedules() {
	for _, r := range ts.records.All() {
		ts.Look(1)
		switch {
		case ts.neverMade(r) && !r.Busy() && ts.Now.Sub(r.Operation.Ended) > failureLife:
			ts.records.Drop(r)
		case r.State != job.VolumePresent:
		case !ts.isCurrent(r):
			ts.reschedule(r)
		case !r.Backups.Next.IsZero() && !ts.Now.Before(r.Backups.Next) && !r.Busy():
			ts.backUp(r)
		}
	}
}

// scheduleOf returns the value for job.Backups.Schedule. It's "" if the job is stopped or has no schedule.
func scheduleOf(j *job.Job, b *job.Backup) string {
	if j.Stopped || b.Schedule == "" {
		return ""
	}
	return strings.TrimSpace(b.Schedule + " " + b.TimeZone)
}

// isCurrent reports whether a volume's recorded backup schedule still matches the backup block. This check is cheaper
// than seriesOf, which scans the locations of all volumes.
func (ts *Transfers) isCurrent(r *job.LocalVolume) bool {
	e := ts.cache.Jobs[r.Backups.Job]
	if e == nil || e.Stopped {
		return false
	}
	b := blockOf(&e.Job, r.Name).Backup
	return b != nil && scheduleOf(&e.Job, b) == r.Backups.Schedule
}

func (ts *Transfers) reschedule(r *job.LocalVolume) {
	next := job.Backups{Series: r.Backups.Series, Last: r.Backups.Last, Snapshots: r.Backups.Snapshots} // these fields outlast a purge
	if s := ts.seriesOf(r); s != nil {
		next = r.Backups
		next.Job, next.Schedule = s.Owner.Name, scheduleOf(&ts.cache.Jobs[s.Owner.Name].Job, &s.Backup)
		next.Next, _ = s.Next(ts.Now) // can't fail: the schedule has been validated
		if next.Schedule == "" {
			next.Next, next.Failure = time.Time{}, ""
		}
		next.Due = next.Next
	}
	if next.Job != r.Backups.Job || next.Schedule != r.Backups.Schedule {
		ts.records.Edit(r, func(r *job.LocalVolume) { r.Backups = next })
	}
}

// backUp starts a scheduled backup. If the backup can't start, for example because the machine is unreachable, it stays due.
func (ts *Transfers) backUp(r *job.LocalVolume) {
	run, err := ts.begin(r, job.VolumeRequest{Kind: job.BackUpVolume, Volume: r.Name, Scheduled: true})
	if err == nil {
		next, _ := run.Series.Next(ts.Now) // can't fail: the schedule has been validated
		ts.records.Edit(ts.records.Get(r.Key), func(r *job.LocalVolume) { r.Backups.Next = next })
	} else if why := job.Shorten(err.Error()); why != r.Backups.Failure {
		ts.records.Edit(r, func(r *job.LocalVolume) { r.Backups.Failure = why })
	}
}

// backsUpTo reports whether a backup is running to the repository that the given secret describes.
func (ts *Transfers) backsUpTo(secret string) bool {
	for _, run := range ts.running {
		if run.Kind == job.BackUpVolume && run.Series.Secret == secret {
			return true
		}
	}
	return false
}

// Suspect is a machine on which the task of a backup may have outlived its operation.
type Suspect struct {
	At job.Home
	// Agent is the ID of the machine's agent. It's empty if the agent is unreachable.
	Agent string
}

// Suspects returns the machines that may run a backup's task which the scheduler has given up, in a stable order. Such a task
// leaves a failed operation behind, or a copy that has yet to be retired or deleted, until its machine answers again.
func (ts *Transfers) Suspects() (suspects []Suspect) {
	for _, r := range ts.records.All() {
		unsettled := r.State != job.VolumeNew && r.Operation != nil && r.Operation.Phase != job.Succeeded
		if !unsettled && r.State != job.VolumeRetiring && r.State != job.VolumeDeleting {
			continue
		}
		s := Suspect{At: r.At}
		if a := ts.records.Reachable(r.At); a != nil {
			s.Agent = a.ID
		}
		suspects = append(suspects, s)
	}
	slices.SortFunc(suspects, func(a, b Suspect) int { return cmp.Compare(a.At.Agent, b.At.Agent) })
	return slices.Compact(suspects)
}

// noteBackup stores the result of an operation that has made or restored a backup.
func (ts *Transfers) noteBackup(r *job.LocalVolume, run *Run, result Result) {
	if run.Series == nil || result.Err != nil || run.Request.From != "" {
		return
	}
	ts.records.Edit(r, func(r *job.LocalVolume) {
		b := &r.Backups
		b.Series = run.Series.Name
		if run.Kind == job.BackUpVolume {
			b.Last, b.Due, b.Snapshots = cmp.Or(result.Taken, ts.Now), b.Next, step.Last(result.Snapshots, job.KeptSnapshots)
		} else if b.Last.IsZero() {
			b.Last, b.Failure = result.Taken, ""
		}
	})
}
