// Package transfer coordinates the operations on local volumes: backups, restores, moves, exports, imports and
// adoptions. The scheduler copies the data, and reports each step to this package.
//
// An operation works on a scratch copy, and changes the volume's record in one final step. If the operation ends before
// that step, the jobs continue with the old data.
package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Jobs holds the callbacks that start and remove the jobs that run restic.
type Jobs struct {
	Submit func(job.Submission) (job.Receipt, error)
	Purge  func(*cache.Entry)
}

// Transfers tracks a team's running volume operations.
type Transfers struct {
	*step.State

	fleet   *fleet.Fleet
	volumes *volume.Volumes
	records *volume.Records
	placers *placement.Placers
	cache   *cache.Cache
	jobs    Jobs

	// running has the operations by ID. begun has the new operations that the next call to Review returns.
	running    map[string]*Run
	begun      []Run
	nextReview time.Time
}

// Run is a volume operation, plus everything that the scheduler needs to carry it out.
type Run struct {
	job.Operation

	Request job.VolumeRequest
	// Copies has one item per volume. Only a move can have more than one.
	Copies []Copy
	// Series is set for a backup or a restore.
	Series *Series
}

// Copy describes one of the volumes that an operation works on.
type Copy struct {
	// Volume is the volume's record from when the operation started.
	Volume job.LocalVolume
	// From is the ID of the volume's agent. It's empty if the agent is unreachable.
	From string
	// Scratch is the name of the temporary copy, and At is its agent. Scratch is empty if the operation reads the volume directly.
	Scratch string
	At      job.Home
	// Size is the size of a new copy, such as "20GiB". Empty means the default.
	Size string
	// Used is the approximate number of bytes in use on the volume.
	Used uint64

	scratchKey string
	// attempt counts how often a restore has started over.
	attempt int
}

// New returns a Transfers without running operations. Call Recover before the first step.
func New(s *step.State, fl *fleet.Fleet, vs *volume.Volumes, ps *placement.Placers, c *cache.Cache, jobs Jobs) *Transfers {
	return &Transfers{State: s, fleet: fl, volumes: vs, records: vs.Records, placers: ps, cache: c, jobs: jobs, running: map[string]*Run{}}
}

// Recover ends the operations that an earlier leader left unfinished.
func (ts *Transfers) Recover() {
	for _, r := range ts.records.All() {
		switch {
		case r.State == job.VolumeScratch:
			ts.records.Delete(r)
		case r.Busy() && r.Operation.Step == job.StepSwitching:
			ts.end(r, job.Succeeded, "")
		case r.Busy():
			r = ts.end(r, job.Failed, "the job scheduler was restarted, or has a new leader")
			if r.Operation.Kind == job.BackUpVolume && !r.Backups.Due.IsZero() {
				ts.records.Edit(r, func(r *job.LocalVolume) { r.Backups.Next = r.Backups.Due })
			}
		}
	}
	for _, e := range ts.cache.Find(func(e *cache.Entry) bool { return e.Spec().RunsRestic() && !e.Purge }) {
		ts.jobs.Purge(e)
	}
}

// Review starts the backups that are due. It returns the operations that have begun since the last call.
func (ts *Transfers) Review() (begun []Run) {
	if ts.fleet.Listed && !ts.Now.Before(ts.nextReview) {
		ts.nextReview = ts.Now.Add(time.Second)
		ts.reviewSchedules()
	}
	begun, ts.begun = ts.begun, nil
	return begun
}

// get returns a running operation. It returns an error if the operation has ended, or one of its volumes was abandoned or deleted.
func (ts *Transfers) get(id string) (*Run, error) {
	run := ts.running[id]
	if run == nil {
		return nil, fmt.Errorf("%w: the operation was canceled", job.ErrConflict)
	}
	for _, c := range run.Copies {
		if r := ts.records.Get(c.Volume.Key); r == nil || !r.Busy() || r.Operation.ID != id {
			return nil, fmt.Errorf("%w: the volume %s was given up meanwhile", job.ErrConflict, c.Volume.Name)
		}
	}
	return run, nil
}

// Check returns an error if an operation can't continue.
func (ts *Transfers) Check(id string) error {
	run, err := ts.get(id)
	if err != nil || run.Step == job.StepSwitching {
		return err
	}
	needed := []job.Home{run.Copies[0].At}
	if run.Kind == job.MoveVolume {
		needed = append(needed, run.Copies[0].Volume.At)
		if len(ts.companions(ts.records.Get(run.Copies[0].Volume.Key))) > len(run.Copies) {
			return errors.New("its jobs have gained another volume meanwhile; move it again")
		}
	}
	for _, h := range needed {
		if ts.fleet.AgentAt(h) == nil {
			return fmt.Errorf("%s has left the cluster, or can't be reached", h.Host)
		}
	}
	return nil
}

// Enter records that an operation has reached the given step.
func (ts *Transfers) Enter(id string, next job.OperationStep) error { return ts.enter(id, next, "") }

// Wait records that a backup waits for its repository, and why.
func (ts *Transfers) Wait(id, why string) error {
	return ts.enter(id, job.StepQueued, job.Shorten(why))
}

func (ts *Transfers) enter(id string, next job.OperationStep, message string) error {
	run, err := ts.get(id)
	if err != nil || run.Step == next && run.Message == message {
		return err
	}
	run.Step, run.Message = next, message
	for _, c := range run.Copies {
		ts.records.Edit(ts.records.Get(c.Volume.Key), func(r *job.LocalVolume) { r.Operation = new(run.Operation) })
	}
	return nil
}

// JobName returns the name of the job that runs restic for an operation.
func (run *Run) JobName() string {
	return "volume-" + string(run.Kind) + "/" + run.Copies[0].nameIn(run.ID)
}

// Launch submits an operation's restic job, and pins the job to the machine that holds the operation's copy. volumeID
// is the ID of the scratch copy, or "" if the scratch copy doesn't exist yet.
func (ts *Transfers) Launch(id string, spec job.Spec, volumeID string) error {
	run, err := ts.get(id)
	if err != nil {
		return err
	}
	if _, err := ts.jobs.Submit(job.Submission{Jobs: []job.Spec{spec}, Author: run.Author, Expect: map[string]int{spec.Name: 0}}); err != nil {
		return err
	}
	c := run.Copies[0]
	if scratch := ts.records.Get(c.scratchKey); scratch != nil {
		ts.records.Edit(scratch, func(r *job.LocalVolume) { r.ID = volumeID })
	}
	ts.volumes.SetHome(volume.User{Job: spec.Name}, cmp.Or(c.Scratch, c.Volume.Name), c.At)
	return nil
}

// Stop ends the instances that use an operation's volumes, and blocks new instances. It reports whether the operation can proceed.
func (ts *Transfers) Stop(id string) (stopped bool, _ error) {
	if err := ts.Enter(id, job.StepStopping); err != nil {
		return false, err
	}
	run := ts.running[id]
	source := run.Copies[0].Volume.At
	// A restore must work while the volume's machine is dead, so don't wait for instances on that machine. That's safe
	// because those instances can only write to the old copy of the volume.
	cutOff := run.Kind != job.MoveVolume && ts.fleet.Locate(source) != ts.fleet.Locate(run.Copies[0].At) && ts.records.Reachable(source) == nil
	using := ts.instancesOf(run)
	why := fmt.Sprintf("stopped for the %s of its volume", run.Kind)
	for _, i := range using {
		writesElsewhere := ts.cache.Jobs[i.Job].TaskOf(i).HasVolume(func(v job.Volume) bool { return v.Exclusive() && !v.Local() })
		if cutOff && !writesElsewhere {
			ts.cache.GiveUp(i, why)
		} else if job.Live(i) {
			ts.cache.DismissNow(i, why)
		}
	}
	return cutOff || len(using) == 0, nil
}

// Images returns the tasks that an operation will restart, if they have an image. It maps each task to its job's version.
func (ts *Transfers) Images(id string) (map[*job.Task]*job.Version, error) {
	run, err := ts.get(id)
	if err != nil {
		return nil, err
	}
	images := map[*job.Task]*job.Version{}
	for _, i := range ts.instancesOf(run) {
		v := ts.cache.Jobs[i.Job].Current()
		for _, t := range v.Spec.Task.WithImages() {
			if !v.Spec.PullsEachRun(t) { // otherwise, only the run knows the digest
				images[t] = v
			}
		}
	}
	return images, nil
}

func (ts *Transfers) instancesOf(run *Run) (using []*job.Instance) {
	ts.Look(len(ts.cache.Instances))
	m := ts.fleet.Locate(run.Copies[0].Volume.At)
	for _, i := range ts.cache.Instances {
		uses := func(v job.Volume) bool { return v.Local() && slices.Contains(run.Volumes, v.NameFor(i.Index)) }
		if ts.fleet.Locate(i.Home()) == m && ts.cache.Jobs[i.Job].TaskOf(i).HasVolume(uses) {
			using = append(using, i)
		}
	}
	slices.SortFunc(using, func(a, b *job.Instance) int { return cmp.Compare(a.ID, b.ID) })
	return using
}

// Switch replaces an operation's volumes with their new copies, and retires the old data. ids[n] is the new volume ID for Run.Copies[n].
func (ts *Transfers) Switch(id string, ids []string) error {
	if err := cmp.Or(ts.Check(id), ts.checkVacant(id)); err != nil {
		return err
	}
	run := ts.running[id]
	for n, c := range run.Copies {
		old := ts.records.Get(c.Volume.Key)
		if scratch := ts.records.Get(c.scratchKey); scratch != nil {
			ts.records.Drop(scratch)
		}
		if target := ts.fleet.Locate(c.At); target != ts.fleet.Locate(old.At) {
			ts.relocate(old, c.At)
		}
		ts.records.Edit(old, func(r *job.LocalVolume) {
			r.State, r.Staged, r.ID, r.At, r.Written = job.VolumeArriving, cmp.Or(c.Scratch, r.Name), ids[n], c.At, true
		})
		for _, other := range ts.records.Named(old.Name) {
			if other.Unexpected && run.Kind != job.MoveVolume { // this operation settles which copy is the right one
				ts.records.Edit(other, func(r *job.LocalVolume) { r.Unexpected = false })
			}
		}
		ts.resetDelays(old)
		if run.Kind != job.MoveVolume {
			for _, name := range ts.jobsOf(old) {
				ts.cache.RepeatMigrations(name)
			}
		}
	}
	return ts.Enter(id, job.StepSwitching)
}

// resetDelays ends the pause after failures for a volume's services, because the old data or its machine may have been the cause.
func (ts *Transfers) resetDelays(r *job.LocalVolume) {
	for _, name := range ts.jobsOf(r) {
		if e := ts.cache.Jobs[name]; e.Spec().Type != job.Batch {
			e.ForgetFailures()
			ts.cache.Touch(e)
		}
	}
}

// checkVacant returns an error if another volume with the same name has come into use on the target machine during the operation.
func (ts *Transfers) checkVacant(id string) error {
	run, err := ts.get(id)
	if err != nil {
		return err
	}
	for _, c := range run.Copies {
		if other := ts.records.On(c.Volume.Name, ts.fleet.Locate(c.At)); other != nil && other.Key != c.Volume.Key && other.InService() && !other.Unexpected {
			return fmt.Errorf("%s now has another volume %s", c.At.Host, c.Volume.Name)
		}
	}
	return nil
}

// relocate assigns the jobs that use a volume to another machine. It also adds a record so that the old machine's copy gets retired.
func (ts *Transfers) relocate(r *job.LocalVolume, to job.Home) {
	if leftover := ts.records.On(r.Name, ts.fleet.Locate(to)); leftover != nil {
		ts.records.Drop(leftover) // the target machine's old copy is retired when the new copy arrives
	}
	for _, u := range ts.volumes.UsersOf(r) {
		ts.volumes.SetHome(u, r.Name, to)
	}
	if r.State == job.VolumePresent {
		ts.records.Put(job.LocalVolume{Name: r.Name, ID: r.ID, At: r.At, State: job.VolumeRetiring, Size: r.Size})
	}
}

// Arrived reports whether an operation's copies are in place. If not, it says why.
func (ts *Transfers) Arrived(id string) (why string, _ bool) {
	if run := ts.running[id]; run != nil {
		for _, c := range run.Copies {
			if r := ts.records.Get(c.Volume.Key); r != nil && r.State == job.VolumeArriving {
				return ts.records.Hindrance(r), false
			}
		}
	}
	return "", true
}

// Result is the outcome of an operation.
type Result struct {
	// Err is nil if the operation succeeded. In that case, Note may have details for the user.
	Err  error
	Note string
	// Taken is when the data that was backed up or restored was captured. After a backup, Snapshots lists what's in the repository.
	Taken     time.Time
	Snapshots []job.Snapshot
}

// Finish ends an operation, and removes its scratch copies and its restic job. It does nothing if the operation has already ended.
func (ts *Transfers) Finish(id string, result Result) job.Operation {
	run := ts.running[id]
	if run == nil {
		return job.Operation{}
	}
	delete(ts.running, id)
	run.Phase, run.Step, run.Message, run.Ended = job.Succeeded, "", job.Shorten(result.Note), ts.Now
	if result.Err != nil {
		run.Phase, run.Message = job.Failed, job.Shorten(result.Err.Error())
	}
	ts.discard(run)
	for _, c := range run.Copies {
		if r := ts.records.Get(c.Volume.Key); r != nil && r.Busy() && r.Operation.ID == id {
			ts.noteBackup(ts.end(r, run.Phase, run.Message), run, result)
		}
	}
	return run.Operation
}

// discard removes an operation's restic job and its scratch copies.
func (ts *Transfers) discard(run *Run) {
	if e := ts.cache.Jobs[run.JobName()]; e != nil && e.Spec().RunsRestic() {
		ts.jobs.Purge(e)
	}
	for _, c := range run.Copies {
		if scratch := ts.records.Get(c.scratchKey); scratch != nil {
			ts.records.Delete(scratch)
		}
	}
}

func (ts *Transfers) end(r *job.LocalVolume, phase job.Phase, message string) *job.LocalVolume {
	o := *r.Operation
	o.Phase, o.Step, o.Message, o.Ended = phase, "", message, ts.Now
	if r.State == job.VolumeNew { // the volume was never created, so don't send future jobs to its machine
		ts.volumes.RemoveUnused(r)
	}
	return ts.records.Edit(r, func(r *job.LocalVolume) {
		r.Operation = &o
		if o.Kind == job.BackUpVolume {
			r.Backups.Failure = ""
		}
		if o.Kind == job.BackUpVolume && phase == job.Failed {
			r.Backups.Failure = message
		}
	})
}

// Cancel ends a volume's operation.
func (ts *Transfers) Cancel(request job.VolumeRequest) (job.Operation, error) {
	r, err := ts.Find(request)
	switch {
	case err != nil:
		return job.Operation{}, err
	case !r.Busy():
		return job.Operation{}, fmt.Errorf("%w: the volume %s has no operation that runs", job.ErrConflict, r.Name)
	case r.Operation.Step == job.StepSwitching:
		return job.Operation{}, fmt.Errorf("%w: the %s of %s is complete, and its jobs have the new copy", job.ErrConflict, r.Operation.Kind, r.Name)
	}
	return ts.Finish(r.Operation.ID, Result{Err: fmt.Errorf("canceled by %s", cmp.Or(request.Author, "a user"))}), nil
}

// Frozen reports whether an instance might be paused right now, because a backup or an export is freezing one of its volumes.
func (ts *Transfers) Frozen(i *job.Instance, t *job.Task) bool {
	return len(ts.running) > 0 && slices.ContainsFunc(ts.records.Of(i, t), func(r *job.LocalVolume) bool {
		return r.Busy() && r.Operation.Step == job.StepFreezing
	})
}
