package sim

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A contest tests resource requests in a cluster without guarantees. The first scheduler, the requester, asks for resources. The
// second scheduler, the rival, launches a small service on every offer. So the requester gets only what the allocator saves for it.

// contestTimeout is how long a request may go unserved, and how long it may hold resources that it can't use.
const contestTimeout = 3 * time.Minute

// contest lets a rival scheduler fill the cluster. It then checks either that a request doesn't starve, or that it doesn't hoard resources.
func (w *world) contest() {
	requester, rival := w.schedulers[0], w.schedulers[1]
	w.lending.stage, requester.part = stageClearing, requestingOwner
	requester.want(0)
	requester.announce()
	w.resetRoles(0)
	for _, s := range w.schedulers {
		w.killAndWait(s, s.owner.open())
	}
	w.lending.stage = stageContest
	rival.revive()
	w.await(contestTimeout, "the rival hasn't filled the cluster", w.isFull)
	w.runFor(3 * time.Second) // let the rival's last tasks start
	if w.chance(0.7) {
		w.checkNoStarving(requester, rival)
	} else {
		w.checkNoHoarding(requester, rival)
	}
}

// checkNoStarving checks that a request is eventually served. The request is twice the size of a rival's task, and is within the
// requester's fair share. The rival's tasks end one at a time, so the request can only fit if the allocator saves resources for it.
func (w *world) checkNoStarving(requester, rival *client) {
	if !hasNeighbors(rival.services()) {
		return // reservations leave no agent with two of the rival's tasks, so the request may never fit
	}
	requester.want(2 * pieceCPUs)
	requester.demand.piece = 2 * pieceCPUs
	requester.announce()
	w.runFor(2 * time.Second)
	w.await(settleTimeout, "the request still backs off", func() bool {
		return w.waiter().Code != "backing_off" // a request backs off if it left offered resources unused during the faults
	})
	w.disturb()
	w.await(contestTimeout, "the request starves", func() bool {
		requester.announce()
		if services := rival.services(); len(services) > 0 && !w.hasItsDemand(requester) {
			w.killAndWait(rival, services[:1])
			w.runFor(3 * time.Second) // let the rival take whatever the allocator doesn't save
		}
		return w.hasItsDemand(requester)
	})
	w.cover.hit("check", "request doesn't starve")
}

// checkNoHoarding checks that an oversized request doesn't hold resources forever. The requester asks for everything that
// the rival uses, and then the rival ends all but one task. The allocator may save at most the requester's fair share, which
// is no more than half the cluster. After a while, the allocator must let the rival have some of the saved resources too.
func (w *world) checkNoHoarding(requester, rival *client) {
	services := rival.services()
	room := pieceCPUs * resource.Scalar(len(services))
	half := resource.Scalar(len(w.machines)) * lendingMachineCPUs * 1000 / 2
	if room-pieceCPUs <= half {
		return // the request may be within the fair share, and then it may hold resources indefinitely
	}
	requester.want(room)
	requester.demand.unused = true
	requester.announce()
	w.runFor(time.Second)
	w.killAndWait(rival, services[1:])
	w.runFor(2 * time.Second)
	if kept := w.waiter().Kept["cpus"]; kept > half.Float() {
		w.violate("%v cpus are kept for the request of %s, but its share is at most %s", kept, requester.name(), half)
	} else if kept > 0 {
		w.cover.hit("outcome", "room kept in vain")
	}
	w.disturb()
	w.await(contestTimeout, "the request still holds room", func() bool {
		requester.announce()
		// This also passes if the rival takes the resources before a new master has learned of the request.
		left := room - pieceCPUs*resource.Scalar(len(rival.services()))
		return left.Float() < w.ownerShare().Fair["cpus"]
	})
	w.cover.hit("check", "request gives up its room")
}

// disturb sometimes injects a fault that makes the allocator or the master forget a request.
func (w *world) disturb() {
	if w.chance(0.5) {
		w.cover.hit("outcome", "request interrupted")
		w.interruption(w.leader)()
	}
}

// await advances time until done returns true. After timeout, it reports problem as a violation.
func (w *world) await(timeout time.Duration, problem string, done func() bool) {
	for end := w.now + timeout; w.broken == nil && !done(); w.runFor(checkEvery) {
		if w.now > end {
			w.violate("after %s, %s; the allocator says %q", timeout, problem, w.waiter().Text)
		}
	}
}

func (w *world) killAndWait(s *client, tasks []*task) {
	w.await(contestTimeout, "killed tasks are still running", func() bool {
		ended := true
		for _, t := range tasks {
			if !t.ended && exists(t.state) && t.f == s.owner {
				s.killTask(t)
				ended = false
			}
		}
		return ended
	})
}

// isFull reports whether all agents are registered, and none has room for another of the rival's tasks.
func (w *world) isFull() bool {
	if w.leader == nil {
		return false
	}
	full := 0
	for a := range w.leader.state.Agents() {
		offered := resource.Sum(a.Uses, func(u *master.Use) resource.Resources { return u.Offered.Unallocate() })
		if usableCPUs(sum(a.Free, slices.Collect(offered.All())...)) < pieceCPUs {
			full++
		}
	}
	return full >= len(w.machines)
}

// ownerShare returns what the allocator reports for ownerRole, the requesting scheduler's role. It's empty while there is no allocator.
func (w *world) ownerShare() allocator.Share {
	if w.leader != nil && w.leader.channel.a != nil {
		for _, share := range w.leader.channel.shares() {
			if share.Role == ownerRole {
				return share
			}
		}
	}
	return allocator.Share{}
}

// waiter returns what the allocator reports for the first scheduler's resource request. It's empty if the allocator has no such request.
func (w *world) waiter() allocator.Waiter {
	for _, waiter := range w.ownerShare().Waiters {
		if waiter.Framework == w.schedulers[0].owner.id {
			return waiter
		}
	}
	return allocator.Waiter{}
}

func (s *client) services() (running []*task) {
	for _, t := range s.owner.open() {
		if t.state == mesos.TaskState_TASK_RUNNING {
			running = append(running, t)
		}
	}
	return running
}

func hasNeighbors(tasks []*task) bool {
	agents := map[string]bool{}
	for _, t := range tasks {
		agents[t.agent] = true
	}
	return len(agents) < len(tasks)
}

// fill launches the rival's next service, if the offers have room for it.
func (s *client) fill(group []*mesos.Offer) {
	if offeredCPUs(group) < pieceCPUs {
		s.decline(group, 2)
		return
	}
	s.launchService(group, pieceCPUs)
}
