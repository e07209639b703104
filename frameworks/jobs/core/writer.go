package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// volumeID names a volume. With job.LocalDriver, it's another one on each machine.
type volumeID struct{ driver, name string }

func idOf(v job.Volume) volumeID { return volumeID{v.DriverName(), v.Name} }

// writer is how an instance writes to a volume. It does from its launch until the cluster says that it has ended.
type writer struct {
	job.Sharing

	shared bool
}

func (c *Core) addWriter(i *job.Instance, v *job.Version) {
	for _, volume := range v.Spec.Task.Volumes {
		if id := idOf(volume); volume.Written() {
			if c.writers[id] == nil {
				c.writers[id] = map[*job.Instance]writer{}
			}
			c.writers[id][i] = writer{v.Shares(), volume.Shared}
		}
	}
}

func (c *Core) removeWriter(i *job.Instance, t *job.Task) {
	for _, volume := range t.Volumes {
		if delete(c.writers[idOf(volume)], i); len(c.writers[idOf(volume)]) == 0 {
			delete(c.writers, idOf(volume))
		}
	}
}

// admits reports whether a new instance can write to the volume, too. A peer is an instance of its job that stays.
func (w writer) admits(next writer, sameJob, peer bool) bool {
	if !sameJob {
		return w.shared && next.shared || w.Jobs && next.Jobs && peer
	}
	return (w.shared || w.Peers) && next.shared || w.Peers && next.Peers && peer
}

// clash returns a volume to which the instances of two versions of a job can't write at once, or nil.
func clash(old, next *job.Version) *job.Volume { return clashAmong(old, next, named) }

// clashAmong is like clash, for the volumes that match.
func clashAmong(old, next *job.Version, match func(job.Volume) bool) *job.Volume {
	for _, v := range next.Spec.Task.Volumes {
		if v.Written() && old.Spec.Task.HasVolume(func(o job.Volume) bool {
			return o.Written() && idOf(o) == idOf(v) && !writer{old.Shares(), o.Shared}.admits(writer{next.Shares(), v.Shared}, true, false)
		}) && match(v) {
			return &v
		}
	}
	return nil
}

func unreachable(i *job.Instance) bool {
	return i.TaskState == mesos.TaskState_TASK_UNREACHABLE.String()
}

// mayWrite reports whether an unreachable instance must be waited for, because it may still be writing to a volume. Once another agent
// has the address of its own, it's gone.
func (c *Core) mayWrite(e *entry, i *job.Instance) bool {
	v, successor := e.VersionOf(i), c.machines[c.address(i.Home())]
	if i.AgentPort != 0 && successor != nil && !successor.Closed && successor.ID != i.Agent {
		return false
	}
	return i.Reservation != "" || v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Exclusive() && (o.Local() || !v.Shares().Peers) })
}

// watchUnreachable gives up on an unreachable instance when its time is up. If it comes back, it's a stranger and gets killed.
func (c *Core) watchUnreachable(e *entry, i *job.Instance) {
	switch {
	case !c.mayWrite(e, i):
		if (!live(i) || c.due(e, i.Since.Add(e.spec().Restart.Unreachable.Value()))) && c.spend(e) {
			c.end(i, job.Lost)
		}
	case e.spec().Type == job.System && !e.Stopped: // it holds up no other agent
		e.stalled = true
	default:
		e.stall(waitingFor(i))
	}
}

func waitingFor(i *job.Instance) string {
	if i.Reservation != "" {
		return i.ID + " is unreachable; wait for its agent, or kill it with wipe=true to delete its persistent volumes and start elsewhere"
	}
	return fmt.Sprintf("%s is unreachable, and may still write to its volume; wait for its agent, or make sure that the machine is off, "+
		"and run: mezzo job abandon %s %.200s", i.ID, i.Job, i.Host)
}

// stall says why a job waits for a change of the agents, unless it has a better reason.
func (e *entry) stall(why string) {
	if e.stalled = true; e.Waiting == "" || e.Waiting == job.WaitingForOffers || e.Waiting == waitingForOld {
		e.Waiting = why
	}
}

// noteStranger keeps track of a task that is no instance, but was one of a job with volumes, as after restoring a backup.
func (c *Core) noteStranger(id string, running bool) {
	e := c.jobs[strings.ReplaceAll(id[:max(0, strings.LastIndex(id, "."))], "_", "/")]
	if e == nil || !e.spec().Task.HasVolume(job.Volume.Exclusive) {
		return
	}
	if e.strangers = slices.DeleteFunc(e.strangers, func(other string) bool { return other == id }); running {
		e.strangers = append(e.strangers, id)
	}
	e.revived = false
	c.touch(e)
}
