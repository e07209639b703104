package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// loanCheck checks that a leader and its allocator take back only borrowed resources, and not too early.
type loanCheck struct {
	l *leader
	// generation identifies the running allocator, or is 0 if there is none. The leader ignores notices from other generations.
	generation uint64
	// first maps each borrower to the time of its first notice from the allocator.
	first map[borrower]time.Time
	// deadlines holds the deadlines from notices, by borrower and then by the name in Notice.Tasks. Expired deadlines aren't removed.
	deadlines map[borrower]map[string]time.Time
}

type borrower struct{ framework, agent string }

func (c *loanCheck) init(l *leader) {
	c.l, c.first, c.deadlines = l, map[borrower]time.Time{}, map[borrower]map[string]time.Time{}
}

func hasLabel(labels *mesos.Labels, key string) bool {
	return slices.ContainsFunc(labels.GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == key })
}

// allowBorrowing records which tasks of an ACCEPT the master may mark as borrowing.
func (f *framework) allowBorrowing(offers []*mesos.Offer, infos []*mesos.TaskInfo) {
	borrowed := slices.ContainsFunc(offers, lending.IsBorrowed)
	for _, info := range infos {
		t := f.byID[info.GetTaskId().GetValue()]
		inExecutor := t.executor != t.id // a task can count as borrowing because its executor already borrows
		interruptible := f.c.part == unawareBorrower || hasLabel(info.GetLabels(), lending.PreemptibleLabel)
		t.mayBorrow = (borrowed || inExecutor) && interruptible
	}
}

func (c *loanCheck) launched(t *task, info *mesos.TaskInfo) {
	if t.borrows = hasLabel(info.GetLabels(), lending.BorrowedLabel); !t.borrows {
		return
	}
	c.l.w.cover.hit("outcome", "task borrows")
	if !t.mayBorrow && !t.f.c.part.owns() {
		c.l.w.violate("%s marks task %s as borrowing, but it isn't preemptible or has only ordinary offers",
			c.l.name, t.id)
	}
}

// decided checks a batch of the allocator's notices. Borrowers must get the notice period that the lending terms promise.
func (c *loanCheck) decided(batch []allocator.Notice) {
	w := c.l.w
	for _, n := range batch {
		b := borrower{n.Framework, n.Agent}
		if len(n.Tasks) == 0 {
			w.cover.hit("outcome", "notice withdrawn")
			continue
		}
		if _, known := c.first[b]; !known {
			c.first[b] = c.l.channel.time()
		}
		if given := n.Deadline.Sub(c.first[b]); given < w.lending.shortestNotice {
			w.violate("%s: the allocator gives %s only %s to give back %v", c.l.name, n.Framework, given, n.Tasks)
		}
	}
}

// before is called before the leader handles an event. It records the notices that the leader is about to accept.
func (c *loanCheck) before(ev master.Event) {
	switch ev := ev.(type) {
	case master.AllocatorReady:
		c.generation = ev.Generation
	case master.AllocatorDown:
		c.generation = 0
	case master.Notices:
		if c.generation != 0 && ev.Generation == c.generation {
			for _, n := range ev.Batch {
				c.replace(n)
			}
		}
	}
}

func (c *loanCheck) replace(n allocator.Notice) {
	const handling = 20 * time.Millisecond // a notice may need several steps to take effect
	b, soon := borrower{n.Framework, n.Agent}, c.l.channel.time().Add(handling)
	deadlines := map[string]time.Time{}
	for _, name := range n.Tasks {
		deadlines[name] = n.Deadline
	}
	for name, at := range c.deadlines[b] {
		if next, named := deadlines[name]; at.Before(soon) && (!named || at.Before(next)) {
			deadlines[name] = at
		}
	}
	c.deadlines[b] = deadlines
}

// killed checks that the master takes back only tasks that borrow, and only after their deadline.
func (c *loanCheck) killed(kill *linkv1.KillTask) {
	w := c.l.w
	t := w.ledger.task(kill.GetFrameworkId(), kill.GetTaskId())
	if t == nil || !strings.Contains(kill.GetKilledBy(), "take back") {
		return
	}
	w.cover.hit("outcome", "task taken back")
	name := t.id
	if t.executor != t.id {
		name = "executor/" + t.executor
	}
	switch deadline, named := c.deadlines[borrower{t.f.id, t.agent}][name]; {
	case !t.borrows:
		w.violate("%s takes back task %s, which doesn't borrow", c.l.name, t.id)
	case !named:
		w.violate("%s takes back task %s, but no notice names it", c.l.name, t.id)
	case c.l.channel.time().Before(deadline):
		w.violate("%s takes back task %s %s before its deadline", c.l.name, t.id, deadline.Sub(c.l.channel.time()))
	}
}

// heardReason checks that only borrowing tasks get preempted. Revocable resources would be another cause, but no task here uses them.
func (l *ledger) heardReason(t *task, s *mesos.TaskStatus) {
	if s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_PREEMPTED {
		return
	}
	l.w.cover.hit("outcome", "framework told of taking back")
	if !t.borrows {
		l.w.violate("task %s of %s was preempted, but it doesn't borrow", t.id, t.f.name)
	}
}

// borrowedResources returns the resources that borrowing tasks and executors use, by agent.
func (w *world) borrowedResources(s *master.State) map[string]resource.Resources {
	borrowed := map[string]resource.Resources{}
	add := func(agent string, r resource.Resources) {
		borrowed[agent] = sum(borrowed[agent], slices.Collect(r.Unallocate().Unreserved().All())...)
	}
	for t := range s.Tasks("") {
		if asked := w.ledger.task(t.Framework, t.ID); asked != nil && asked.borrows && !master.Terminal(t.State) {
			add(t.Agent, t.Resources)
		}
	}
	for e := range s.Executors("") {
		if hasLabel(decode[mesos.ExecutorInfo](e.Encoded).GetLabels(), lending.BorrowedLabel) {
			add(e.Agent, e.Resources)
		}
	}
	return borrowed
}

// compareLoans checks that the master's loans and the allocator's loans both match the tasks that borrow. The allocator must be up to date.
func (c *channel) compareLoans(s *master.State) {
	var tasks, masters, allocators resource.Scalar
	for _, r := range c.w.borrowedResources(s) {
		tasks += plainCPUs(r)
	}
	for _, u := range s.AllocatorSnapshot().Updates {
		if loan, ok := u.(allocator.Borrowed); ok {
			masters += plainCPUs(loan.Resources)
		}
	}
	for _, share := range c.shares() {
		cpus, _ := resource.ParseScalar(share.Borrowed["cpus"]) // can't fail: the allocator formatted a scalar
		allocators += cpus
	}
	c.w.cover.hit("check", "loans")
	if masters != tasks || allocators != tasks {
		c.w.violate("%s: tasks borrow %s cpus, but the master's loans have %s and the allocator's %s",
			c.l.name, tasks, masters, allocators)
	}
}

func (c *channel) shares() []allocator.Share {
	shares, _ := c.a.Shares(allocator.SharesRequest{Now: c.time()}) // it can't fail
	return shares
}
