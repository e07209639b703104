package agent

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The limits of a memoryGrace.
const longestGrace, shortestGrace = 10 * time.Second, time.Second

// memoryGrace is the time that an executor has to free the memory of ended tasks. After that, it's shut down, because others get the
// memory. If a new task takes the memory over, it takes as long to earn the time back as it took to use it. Otherwise, one task could keep
// its memory on any number of agents by visiting each of them briefly.
type memoryGrace struct {
	// Both are on the monotonic clock.
	end    time.Duration // 0 unless the executor is too large
	earned time.Duration // when it has all of its time again

	size resource.Scalar // the least memory that it has been too large for since the clock started
}

// tooLarge notes that the executor uses more than size. It reports whether that has started the clock.
func (g *memoryGrace) tooLarge(now time.Duration, size resource.Scalar) (started bool) {
	if g.end != 0 {
		g.size = min(g.size, size)
		return false
	}
	g.end, g.size = now+max(longestGrace-max(g.earned-now, 0), shortestGrace), size
	return true
}

// fits notes that the executor fits into size. If it has freed the memory, the wait costs it nothing. If it only has more room, it has to earn
// the time back, even if the new task is gone already.
func (g *memoryGrace) fits(now time.Duration, size resource.Scalar) {
	if g.end != 0 && size > g.size {
		g.earned = now + longestGrace - max(g.end-now, 0)
	}
	g.end = 0
}

// taskMemory is the memory that executors have for the tasks that share their limits.
type taskMemory struct {
	requested resource.Scalar // by the tasks that haven't ended
	granted   resource.Scalar // the most that the containers may use for tasks, because they haven't shrunk yet
	kept      resource.Scalar // what is granted but not requested, if an executor can't be made to give it back
	ending    resource.Scalar // the same, if the agent can only wait for the executor's end
}

// keepers are the executors of one principal that have memory for tasks. An executor can keep the memory of an ended task for
// a while, because the next task may need it again. But nobody is charged for that, and one task could visit any number of executors.
// So together, they can keep only as much as their tasks have requested at one time.
//
// An executor can survive SIGKILL, so the same limit applies again to those that are ending. Beyond it, the others get no more memory.
type keepers struct {
	taskMemory
	peak    resource.Scalar // of requested
	keeping []*executor     // those that keep some, oldest first
	waiting []*executor     // see holdBack
}

// taskMemory returns what an executor adds to its principal's keepers.
func (a *Agent) taskMemory(e *executor) (m taskMemory) {
	if e.stage != stageAlive || e.container == nil || e.container.phase != phaseRunning {
		return m
	}
	m.requested = e.ofTasks().Amount("mem")
	m.granted = max(e.granted, m.requested)
	switch {
	case a.keepsSize(e) && (e.stop != stopShutdown || !e.custom): // a group has usually freed it, so its tasks keep their grace period
		m.ending = m.granted - m.requested
	case e.overdrawn || a.keepsSize(e):
		m.kept = m.granted - m.requested
	}
	return m
}

// keepsSize reports whether an executor is shutting down so soon that its container isn't resized.
func (a *Agent) keepsSize(e *executor) bool { return !e.takesTasks() && !a.lingers(e) }

// countKept updates the keepers of an executor's principal. It returns them if they keep too much, and otherwise nil.
func (a *Agent) countKept(e *executor) *keepers {
	was, is, principal := e.memory, a.taskMemory(e), e.framework.principal
	e.memory, e.granted = is, is.granted
	k := a.keepers[principal]
	if k == nil {
		if is.granted == 0 {
			return nil
		}
		k = &keepers{}
		a.keepers[principal] = k
	}
	k.requested += is.requested - was.requested
	k.granted += is.granted - was.granted
	k.kept += is.kept - was.kept
	k.ending += is.ending - was.ending
	k.peak = max(k.peak, k.requested)
	switch {
	case was.kept == 0 && is.kept > 0:
		k.keeping = append(k.keeping, e)
	case was.kept > 0 && is.kept == 0:
		k.keeping = slices.DeleteFunc(k.keeping, func(other *executor) bool { return other == e })
	}
	if waiting := k.waiting; len(waiting) > 0 && k.ending <= k.peak {
		k.waiting = nil
		loop.Each(a.budget, waiting, func(e *executor) {
			a.cancelTimer(e.timer(TimerHold))
			a.unsettle(e)
		})
	}
	if k.granted == 0 {
		delete(a.keepers, principal)
	}
	if k.kept <= k.peak {
		return nil
	}
	return k
}

// limitKept takes memory back from one executor if the principal of e keeps too much. It's called again when that one is settled.
func (a *Agent) limitKept(e *executor) {
	k := a.countKept(e)
	if k == nil {
		return
	}
	if i := slices.IndexFunc(k.keeping, a.keepsSize); i >= 0 {
		a.destroyKeeper(k.keeping[i])
		return
	}
	// It may have freed the memory by now, so try to shrink it once more. If that fails, resized destroys it.
	oldest := k.keeping[0]
	oldest.overdrawn = false
	a.cancelTimer(oldest.timer(TimerResize))
	a.unsettle(oldest)
}

// destroyKeeper ends an executor without a grace period, during which its principal could fill more executors.
func (a *Agent) destroyKeeper(e *executor) {
	if a.unsettle(e); a.taskMemory(e).kept > 0 { // it may have ended since it was counted
		a.noteEviction(e, "its principal's executors keep too much memory of tasks that have ended")
		a.destroyExecutor(e, stopOverdrawn)
	}
}

// holdBack reports whether an executor has to wait before it starts or grows, because its principal has too much memory in executors
// that are ending. They usually end within milliseconds. One that hangs is never too much by itself.
func (a *Agent) holdBack(e *executor) bool {
	k := a.keepers[e.framework.principal]
	if k == nil || k.ending <= k.peak || len(e.queue) == 0 {
		return false
	}
	if _, set := a.timers[e.timer(TimerHold)]; !set {
		k.waiting = append(k.waiting, e)
		a.setTimer(e.timer(TimerHold), a.cfg.ShutdownGrace+longestGrace)
	}
	return true
}

// endHold undoes holdBack.
func (a *Agent) endHold(e *executor) {
	a.cancelTimer(e.timer(TimerHold))
	if k := a.keepers[e.framework.principal]; k != nil {
		k.waiting = slices.DeleteFunc(k.waiting, func(other *executor) bool { return other == e })
	}
}

// holdTimedOut refuses the tasks of an executor that has been held back for too long.
func (a *Agent) holdTimedOut(e *executor) {
	a.endHold(e)
	loop.Each(a.budget, slices.Clone(e.queue), func(g *group) {
		a.refuseGroup(g, refusedStatus("this principal has executors that were killed but haven't exited, and they keep too much memory"))
	})
}
