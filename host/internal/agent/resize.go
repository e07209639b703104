package agent

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Resize changes the resources and limits of an executor's container. Resized answers it. A container has one at a time.
type Resize struct {
	Container string
	Resources resource.Resources
	Limits    map[string]resource.Limit
}

// HurryResize makes a container's Resize stop waiting for persistent volumes. It does nothing if the Resize is done.
type HurryResize struct{ Container string }

// Resized answers a Resize within the launch timeout.
type Resized struct {
	Container string
	// Err says what went wrong, or is empty.
	Err string
	// Overdrawn is set if the container uses more than its new size.
	Overdrawn bool
	// Hurried is set if the container has its new limits, but not its new volumes, because of a HurryResize.
	Hurried bool
}

func (Resize) effect()      {}
func (HurryResize) effect() {}
func (Resized) event()      {}

// resizeRetry is the wait before the agent repeats a Resize that has failed.
const resizeRetry = 10 * time.Second

// sizing is the size of a container.
type sizing struct {
	resources resource.Resources
	limits    map[string]resource.Limit // nil if the size is unknown
	hurried   bool                      // see hurryResize
}

func (s sizing) equal(other sizing) bool {
	return s.limits != nil && s.resources.Equal(other.resources) && maps.Equal(s.limits, other.limits)
}

// holdTasks counts the resources of tasks as used, by the agent and by their executors. Those sums can be large, so each is updated only once.
func (a *Agent) holdTasks(tasks ...*task) {
	held := false
	a.hold(resource.Sum(tasks, func(t **task) resource.Resources { return (*t).facts.resources }), &held)
	byExecutor := map[*executor][]*task{}
	for _, t := range tasks {
		if t.held = held; held && t.executor.described != nil {
			byExecutor[t.executor] = append(byExecutor[t.executor], t)
		}
	}
	for e, tasks := range byExecutor {
		if sum, err := e.ofTasks().Add(e.addedBy(tasks)); err == nil { // can't fail: Agent.used includes the same resources
			e.tasksSum, e.beyond = sum, nil
		}
	}
}

// maxReleased is how many ended tasks are subtracted from their executor at a time.
const maxReleased = 100

// releaseTask undoes holdTasks. If the task's end is withheld, sendWithheld does the rest.
func (a *Agent) releaseTask(t *task) {
	a.budget.Weigh(t.size)
	if e := t.executor; t.held && e.described != nil {
		e.released, e.beyond = append(e.released, t), nil
		if len(e.released) == maxReleased || a.budget.Full() { // so that no single step has to subtract them all
			e.subtractReleased()
		}
		t.withheld = t.mustWithhold()
		t.held = !t.withheld
	}
	a.release(t.facts.resources, &t.held)
}

// ofTasks returns what an executor's tasks add to its container.
func (e *executor) ofTasks() resource.Resources {
	e.subtractReleased()
	return e.tasksSum
}

// subtractReleased brings tasksSum up to date. One event can end all tasks, and subtracting them one by one would copy the sum each time.
func (e *executor) subtractReleased() {
	e.tasksSum, e.released = e.tasksSum.Minus(e.addedBy(e.released)), nil
}

// addedBy returns what some tasks add to the container of their executor.
func (e *executor) addedBy(tasks []*task) resource.Resources {
	return resource.Sum(tasks, func(t **task) resource.Resources {
		apart := e.confinesApart(*t)
		return (*t).facts.resources.Filter(func(r resource.Resource) bool {
			if r.Name == "cpus" || r.Name == "mem" || r.Name == "disk" {
				return !apart && (e.custom || !r.IsPersistentVolume()) // the default executor's tasks mount their volumes themselves
			}
			return true
		})
	})
}

// confinesApart reports whether a task has its own cgroups. If so, its resources and limits must not count for the executor as well.
func (e *executor) confinesApart(t *task) bool { return t.facts.ownCgroups && !e.custom }

// beyondRequests returns by how much the limits of the executor's tasks exceed their requests.
func (e *executor) beyondRequests() map[string]float64 {
	if e.beyond != nil {
		return e.beyond
	}
	e.beyond = map[string]float64{}
	for _, t := range e.tasks {
		if t.held && !e.confinesApart(t) {
			for name, l := range t.facts.limits {
				e.beyond[name] += l.Float() - t.facts.resources.Amount(name).Float()
			}
		}
	}
	return e.beyond
}

// needs returns the size for an executor and its tasks. Where a task has no limit, its request counts.
func (e *executor) needs() sizing {
	s := sizing{resources: e.resources, limits: map[string]resource.Limit{}}
	if sum, err := e.resources.Add(e.ofTasks()); err == nil {
		s.resources = sum.SharedOnce() // each task has its own copies, and the container's isolators would get all of them
	}
	for name, more := range e.beyondRequests() {
		l, err := resource.ParseLimit(s.resources.Amount(name).Float() + more)
		if err != nil {
			l = resource.Infinite() // it's more than any machine has
		}
		s.limits[name] = l
	}
	return s
}

// hasMappedPorts reports whether a size includes all ports that the executor maps. That's slow, so it checks each size only once.
func (e *executor) hasMappedPorts(s sizing) bool {
	if !e.checked.equal(s) && mapsPorts(e.asked) && checkNetworks(e.asked, s.resources) != nil {
		return false
	}
	e.checked = s
	return true
}

// lostGPUsOrPorts is the reason for evicting an executor if lacksGPUsOrPorts is true.
const lostGPUsOrPorts = "it has the GPUs or mapped ports of a task that has ended"

// lacksGPUsOrPorts reports whether a size lacks GPUs or mapped ports of the executor's container. They can't be taken from the container,
// and others are about to get them.
func (e *executor) lacksGPUsOrPorts(s sizing) bool {
	return s.resources.Amount("gpus") < e.gpus || !e.hasMappedPorts(s)
}

// getsLostDisk reports whether a launch or a Resize is under way that mounts a MOUNT disk that the executor no longer has. The tenant can
// delay that until the disk has another tenant's volume.
func (e *executor) getsLostDisk() bool {
	whole := func(s sizing) resource.Resources {
		return s.resources.Filter(func(r resource.Resource) bool { return r.IsPersistentVolume() && r.DiskType() == resource.DiskMount })
	}
	lost := func(disks resource.Resources) bool { return !disks.IsEmpty() && !e.needs().resources.Covers(disks) }
	return e.container.phase == phaseLaunching && lost(whole(e.sized)) || e.sizing != nil && lost(whole(*e.sizing).Minus(whole(e.sized)))
}

// resize reports whether an executor's container has the right size, and sees to it otherwise.
func (a *Agent) resize(e *executor) (right bool) {
	want := e.needs()
	_, failed := a.timers[e.timer(TimerResize)]
	switch {
	case e.lacksGPUsOrPorts(want):
		a.evict(e, lostGPUsOrPorts)
	case e.sizing != nil || failed && e.awaitsRetry(want):
	case e.sized.equal(want):
		return true
	case want.resources.Amount("mem") > e.sized.resources.Amount("mem") && a.holdBack(e):
	default:
		e.sizing = &want
		a.emit(Resize{Container: e.container.id, Resources: want.resources, Limits: want.limits})
	}
	a.hurryResize(e, want)
	return false
}

// awaitsRetry reports whether an executor whose Resize has failed can wait for the next attempt. A failed Resize may still have raised its
// limits, and a tenant can make one fail at will. So if the executor has lost resources since then, it's resized at once, unless those already
// count as kept.
func (e *executor) awaitsRetry(want sizing) bool {
	return len(e.queue) == 0 && (e.overdrawn || want.resources.Contains(e.attempted))
}

// newVolumes returns the persistent volumes that the Resize under way adds to an executor.
func (e *executor) newVolumes() resource.Resources {
	return e.sizing.resources.PersistentVolumes().Minus(e.sized.resources)
}

// hurryResize stops a Resize from waiting for volumes if one of the executor's tasks has ended. A tenant can prolong that wait at will, while
// the master offers the task's resources to others.
func (a *Agent) hurryResize(e *executor, want sizing) {
	s := e.sizing
	if s != nil && !s.hurried && !s.resources.PersistentVolumes().IsEmpty() && !want.resources.Contains(s.resources) {
		s.hurried = true
		a.emit(HurryResize{Container: e.container.id})
	}
}

// resized continues after a Resize. If it has failed, so do the tasks that wait for it. The others keep running.
func (a *Agent) resized(ev Resized) {
	c := a.containers[ev.Container]
	if c == nil || c.task != nil || c.executor.sizing == nil || a.keepsSize(c.executor) {
		return
	}
	e := c.executor
	if ev.Hurried { // another Resize has to follow
		e.sizing = &sizing{resources: e.sizing.resources.Minus(e.newVolumes())}
	}
	e.sized, e.sizing, e.overdrawn = *e.sizing, nil, ev.Overdrawn
	a.unsettle(e)
	switch size := e.sized.resources.Amount("mem"); {
	case ev.Err == "":
		e.memoryGrace.fits(a.now.Mono, size)
		e.granted = size - e.resources.Amount("mem")
		a.cancelTimer(e.timer(TimerResize)) // or the next Resize would wait for it
	case !ev.Overdrawn:
	case e.memoryGrace.tooLarge(a.now.Mono, size):
	case a.countKept(e) != nil && e.memory.kept > 0:
		a.destroyKeeper(e)
		return
	case a.now.Mono >= e.memoryGrace.end:
		a.evict(e, "it uses the resources of tasks that have ended")
		return
	}
	if ev.Err == "" {
		return
	}
	a.complain(slog.LevelWarn, e.framework.principal, "container not resized", slog.String("container", c.id), slog.String("error", ev.Err))
	e.sized, e.attempted = sizing{}, e.sized.resources
	wait := resizeRetry
	if ev.Overdrawn {
		wait = e.memoryGrace.end - a.now.Mono
	}
	a.setTimer(e.timer(TimerResize), wait)
	if ev.Overdrawn && e.needs().resources.Amount("mem") > e.attempted.Amount("mem") {
		return // tasks have arrived since, and the next Resize includes their memory
	}
	loop.Each(a.budget, slices.Clone(e.queue), func(g *group) {
		a.refuseGroup(g, e.framework.dropped(mesos.TaskStatus_REASON_CONTAINER_UPDATE_FAILED, "Failed to update resources for container: "+ev.Err))
	})
}
