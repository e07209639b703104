package core

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

// A handover is stored in the record of its new volume, which blocks launches. Each attempt fills a scratch volume, which
// gets the volume's name only once it's complete. So a new leader can simply ask the agent again.
const (
	// handoverPoll is the pause between attempts during an update. handoverPause is the one after a failure, or if nothing is going on.
	handoverPoll, handoverPause = time.Second, 20 * time.Second
	// maxAttempts limits the attempts that run at the same time.
	maxAttempts = 16
)

// Attempt asks an agent to begin a handover, or to report on it. Pass the result to Attempted.
type Attempt struct {
	Covered

	Key, Scratch string
	// Source is the record of Handover.From.
	Source job.LocalVolume
}

// attempts is the part of the handovers that isn't stored. Both maps are keyed by the volumes' records.
type attempts struct {
	running map[string]bool
	next    map[string]time.Time
}

// beginHandovers reserves the volumes for the folders that can be handed over, and ties the indexes to their machines.
func (c *Core) beginHandovers(all []Covered, force bool) {
	for _, f := range all {
		if f.Obstacle != "" {
			continue
		}
		f.Forced, f.Spare = force, job.RetiredName(f.Name(), c.Now)
		c.volumes.Records.Put(job.LocalVolume{Name: f.Name(), At: f.At, State: job.VolumeNew, Written: true, Handover: &f.Handover})
		if c.cache.Jobs[f.Job].Spec().Type != job.System {
			c.volumes.SetHome(volume.User{Job: f.Job, Index: f.Index}, f.Name(), f.At)
		}
	}
}

// retryHandovers gives the handovers of resubmitted jobs another chance.
func (c *Core) retryHandovers(s job.Submission) {
	for _, r := range c.volumes.Records.Awaiting() {
		if slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == r.Handover.Job }) {
			c.editHandover(r, func(h *job.Handover) { h.Failure, h.Forced = "", h.Forced || s.Force })
			delete(c.attempts.next, r.Key)
		}
	}
}

func (c *Core) editHandover(r *job.LocalVolume, change func(*job.Handover)) {
	h := *r.Handover
	change(&h)
	if old := r.Handover; h.Failure != old.Failure || h.Forced != old.Forced || h.Secured != old.Secured {
		c.volumes.Records.Edit(r, func(r *job.LocalVolume) { r.Handover = &h })
		c.touch(h.Job)
	}
}

func (c *Core) touch(name string) {
	if e := c.cache.Jobs[name]; e != nil {
		e.Revived = false
		c.cache.Touch(e)
	}
}

// reviewHandovers drops the handovers that no version needs anymore, and returns the attempts that are due.
func (c *Core) reviewHandovers() (due []Attempt) {
	for _, r := range c.volumes.Records.Awaiting() {
		h, a := r.Handover, c.volumes.Records.Reachable(r.At)
		block, wanted := c.blockFor(h)
		switch {
		case c.attempts.running[r.Key]:
			if h.From != "" {
				c.noteProgress(h.Job)
				c.WakeAt(c.Now.Add(handoverPause))
			}
		case !wanted && (h.From != "" || h.Failure != "" && !h.Secured): // the update was rolled back, and the files are where they were
			c.dropHandover(r)
		case c.Now.Before(c.attempts.next[r.Key]):
			c.WakeAt(c.attempts.next[r.Key])
		case a == nil || r.Busy() || len(c.attempts.running) >= maxAttempts || c.usesSource(h):
			c.WakeAt(c.Now.Add(handoverPoll))
		default:
			next := Attempt{Handover: *h, At: job.Home{Agent: a.ID, Host: a.Host, Port: a.Port}, Key: r.Key, Scratch: job.ScratchName(r.Name, r.Key)}
			if source := c.volumes.Records.On(h.From, a.Machine()); source != nil {
				next.Source = *source
			}
			next.Volume, c.attempts.running[r.Key] = block, true
			due = append(due, next)
		}
		c.releaseFiles(r)
	}
	return due
}

// blockFor returns the block for a handover's volume, which may have got another size, and whether the job's current version has it.
func (c *Core) blockFor(h *job.Handover) (_ job.Volume, wanted bool) {
	if e := c.cache.Jobs[h.Job]; e != nil {
		for _, v := range e.Spec().Task.Volumes {
			if v.Local() && v.Stem() == h.Volume.Stem() {
				return v, true
			}
		}
	}
	return h.Volume, false
}

// usesSource reports whether an instance still has the anonymous volume that a handover copies.
func (c *Core) usesSource(h *job.Handover) bool {
	e := c.cache.Jobs[h.Job]
	return h.From != "" && e != nil && slices.ContainsFunc(e.Instances, func(i *job.Instance) bool {
		return i.Phase.Active() && e.TaskOf(i).HasVolume(func(v job.Volume) bool { return v.NameFor(i.Index) == h.From })
	})
}

// releaseFiles stops an instance early if its update waits for another job, which in turn may wait for the same volume.
func (c *Core) releaseFiles(r *job.LocalVolume) {
	h := r.Handover
	e := c.cache.Jobs[h.Job]
	if e == nil || e.Deployment.Phase != job.Pending || len(c.volumes.Naming(r.Name)) < 2 {
		return
	}
	for _, i := range e.Instances {
		if i.Index == h.Index && job.Live(i) && c.volumes.Records.HandsOver(i) && c.volumes.Records.Unsecured(i) == nil {
			c.cache.DismissNow(i, "stopped to copy its files into a volume")
		}
	}
}

// noteProgress keeps a long copy from using up an update's deadline.
func (c *Core) noteProgress(name string) {
	if e := c.cache.Jobs[name]; e != nil && e.Deployment.Phase == job.Running && c.Now.Sub(e.Deployment.Progress) >= handoverPause/2 {
		e.Deployment.Progress = c.Now
		c.cache.Touch(e)
	}
}

// Attempted applies the result of an attempt. Its State is empty if the agent didn't answer.
func (c *Core) Attempted(a Attempt, result jobproto.Capture) {
	delete(c.attempts.running, a.Key)
	delete(c.attempts.next, a.Key)
	r := c.volumes.Records.Get(a.Key)
	if r == nil || r.Awaited() == nil { // the volume was abandoned or replaced meanwhile
		if result.State == jobproto.CaptureDone {
			c.volumes.Records.Delete(&job.LocalVolume{Name: a.Scratch, ID: result.ID, At: a.At})
		}
		return
	}
	h, failure := r.Handover, job.Shorten(result.Error)
	if result.State == jobproto.CaptureUnknown && c.mayLoseFiles(h) {
		result.State = "" // ask again, until the instance is reported as ended, or the update misses its deadline
	}
	switch result.State {
	case jobproto.CaptureDone:
		c.completeHandover(r, a, result.ID)
		return
	case jobproto.CaptureUnknown:
		failure = "the agent has lost them, as happens if it restarts"
	case jobproto.CapturePreparing, jobproto.CaptureCopying:
		c.noteProgress(h.Job)
	default:
	}
	endedEarly := result.State == jobproto.CaptureUnknown && !h.Secured // a crash loses unkept files, with or without an update
	if result.State == jobproto.CaptureUnchanged || endedEarly || result.State == jobproto.CaptureRefused && h.Forced && !h.Secured {
		c.dropHandover(r)
		return
	}
	secured := result.State == jobproto.CaptureReady || result.State == jobproto.CaptureCopying
	if secured && !h.Secured {
		c.mountInOldVersions(h)
	}
	if result.State != "" {
		c.editHandover(r, func(h *job.Handover) { h.Secured, h.Failure = h.Secured || secured, failure })
	}
	c.attempts.next[a.Key] = c.Now.Add(c.pauseAfter(h, result.State, failure))
}

// mayLoseFiles reports whether dropping a handover would let an update stop a running instance whose files aren't secured.
func (c *Core) mayLoseFiles(h *job.Handover) bool {
	_, wanted := c.blockFor(h)
	i := c.cache.Instances[h.Instance]
	return wanted && !h.Secured && !h.Forced && i != nil && job.Live(i)
}

func (c *Core) pauseAfter(h *job.Handover, state jobproto.CaptureState, failure string) time.Duration {
	e, i := c.cache.Jobs[h.Job], c.cache.Instances[h.Instance]
	if failure != "" || state == jobproto.CaptureReady && i != nil && job.Live(i) && e.Deployment.Phase != job.Running {
		return handoverPause
	}
	return handoverPoll
}

// mountInOldVersions adds a handover's volume to the revision whose files it gets, so that they are still there after a rollback.
func (c *Core) mountInOldVersions(h *job.Handover) {
	e := c.cache.Jobs[h.Job]
	if e == nil {
		return
	}
	old := e.VersionOf(&job.Instance{Revision: h.Revision})
	if old == nil || old.Spec.Task.Mounts(h.Volume.Path) {
		return
	}
	c.cache.AddVolumes(e, h.Revision, []job.Volume{h.Volume})
	for _, i := range e.Instances {
		if i.Revision == h.Revision && i.Phase.Active() {
			c.volumes.NoteAmended(&e.Job, i)
		}
	}
}

func (c *Core) dropHandover(r *job.LocalVolume) {
	c.volumes.SetHome(volume.User{Job: r.Handover.Job, Index: r.Handover.Index}, r.Name, job.Home{})
	c.volumes.Records.Drop(r)
	delete(c.attempts.next, r.Key)
	c.touch(r.Handover.Job)
}

func (c *Core) completeHandover(r *job.LocalVolume, a Attempt, id string) {
	h := r.Handover
	c.volumes.Records.Edit(r, func(r *job.LocalVolume) {
		r.State, r.Staged, r.ID, r.At, r.Handover = job.VolumeArriving, a.Scratch, id, a.At, nil
	})
	c.noteProgress(h.Job)
	c.touch(h.Job)
	if h.From == "" {
		c.mountInOldVersions(h)
	} else if e := c.cache.Jobs[h.Job]; e != nil {
		c.retireAnonymous(e, h)
	}
}

// retireAnonymous retires the anonymous volumes that a named one has replaced, once all are copied. It puts the named
// volume into the older versions, too, or a rollback would return to outdated files.
func (c *Core) retireAnonymous(e *cache.Entry, h *job.Handover) {
	stem, _ := job.SplitVolumeName(h.From)
	isOld := func(v job.Volume) bool { return v.Stem() == stem && path.Clean(v.Path) == path.Clean(h.Volume.Path) }
	pending := c.volumes.Records.FindAwaiting(func(o *job.Handover) bool { return o.Job == h.Job && o.Volume.Name == h.Volume.Name })
	used := slices.ContainsFunc(e.Instances, func(i *job.Instance) bool { return i.Phase.Active() && e.TaskOf(i).HasVolume(isOld) })
	if pending != nil || used || e.Spec().Task.HasVolume(isOld) {
		return
	}
	c.cache.EditVolumes(e, func(v *job.Version) []job.Volume {
		if n := slices.IndexFunc(v.Spec.Task.Volumes, isOld); n >= 0 {
			return slices.Replace(slices.Clone(v.Spec.Task.Volumes), n, n+1, h.Volume)
		}
		return v.Spec.Task.Volumes
	})
	for index, home := range slices.Clone(c.volumes.HomesOf(stem, e.Name)) {
		name := fmt.Sprint(stem, index)
		c.volumes.SetHome(volume.User{Job: e.Name, Index: index}, name, job.Home{})
		if source := c.volumes.Records.On(name, c.Fleet.Locate(home)); source != nil {
			c.volumes.Records.Retire(source)
		}
	}
}

// leftBehind returns a warning if a job goes on without the files of an anonymous volume.
func leftBehind(all []Covered, name string) (note string) {
	for _, f := range all {
		if f.Job == name && f.From != "" && f.Obstacle != "" {
			note = cmp.Or(note, fmt.Sprintf("the files that %s had at %.200s are NOT in the volume %.100s; they stay in %.150s "+
				"until the job is purged, and `mezzo job volume export` and `import` bring them over", name, f.Volume.Path, f.Name(), f.From))
		}
	}
	return note
}
