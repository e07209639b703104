package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

const (
	// settleTimeout is how much virtual time the cluster gets to recover. It is long because agents repeat
	// updates only after minutes if they weren't acknowledged several times.
	settleTimeout = 25 * time.Minute
	// checkEvery is how often to check whether the cluster has recovered.
	checkEvery = 500 * time.Millisecond
)

// source returns a random source for one part of the simulation.
func (w *world) source() *rand.Rand {
	return rand.New(rand.NewPCG(w.rng.Uint64(), w.rng.Uint64())) //nolint:gosec // a simulation, no secret
}

// settle stops the faults, repairs what is broken, and waits until the cluster has recovered.
func (w *world) settle() {
	w.calm = true
	w.trace.note("world", "calm", "no more faults")
	w.raft.slowUntil = 0
	for _, m := range w.machines {
		m.heal()
		m.disk.full, m.disk.failing = false, false
		m.setLacking("")
		m.setWorking(m.total)
		if m.process != nil {
			m.process.crashAfter = 0
		}
	}
	if w.leader != nil {
		w.leader.crashAfter = 0
		w.leader.channel.resume()
	}
	end, rested := w.now+settleTimeout, false
	var why string
	var look func()
	look = func() {
		if why = w.unsettled(); why == "" {
			rested = true
			return
		}
		w.after(checkEvery, look)
	}
	w.after(2*time.Second, look)
	for w.broken == nil && !rested {
		if w.now > end {
			w.violate("%s after the faults stopped: %s", settleTimeout, why)
			return
		}
		w.advance()
	}
	if w.broken == nil {
		w.leader.check.everything(w.leader.state)
		w.checkRoles()
	}
}

// unsettled returns why the cluster hasn't recovered yet, or "" if it has.
func (w *world) unsettled() string {
	l := w.leader
	switch {
	case l == nil:
		return "there is no leader"
	case len(w.deposed) > 0:
		return "a deposed master does not know it yet"
	case len(w.raft.waiting) > 0:
		return "registry changes are pending"
	case len(l.check.replies) > 0:
		return fmt.Sprintf("%s has not replied to %d calls", l.name, len(l.check.replies))
	case len(slices.Collect(l.state.InverseOffers(""))) > 0:
		return "there are inverse offers"
	case !l.channel.idle():
		return "the allocator has not received all updates"
	}
	for _, m := range w.machines {
		if why := m.unsettled(l); why != "" {
			return why
		}
	}
	for _, s := range w.schedulers {
		if why := s.unsettled(l); why != "" {
			return why
		}
	}
	for _, f := range w.ledger.frameworks {
		if why := f.unsettled(l); why != "" {
			return why
		}
	}
	return ""
}

// unsettled returns what is still wrong on the machine, or "".
func (m *machine) unsettled(l *leader) string {
	p := m.process
	if p == nil {
		return m.name + " has no agent"
	}
	s := p.a.State()
	if !s.Registered || s.ShuttingDown || s.Epoch != l.epoch {
		return fmt.Sprintf("%s is not registered with %s", p.name, l.name)
	}
	if a := l.state.Agent(s.AgentID); a == nil || !a.Active || a.Maintenance != nil {
		return fmt.Sprintf("%s does not consider %s in service", l.name, p.name)
	}
	if got := wire.AttributesToMesos(l.state.Agent(s.AgentID).Attributes); fmt.Sprint(got) != fmt.Sprint(m.info.GetAttributes()) {
		return fmt.Sprintf("%s has the attributes %v for %s, but they are %v", l.name, got, p.name, m.info.GetAttributes())
	}
	if why := m.unsettledExecutors(l); why != "" {
		return why
	}
	for _, key := range slices.Sorted(maps.Keys(m.disk.live)) {
		if len(key) > 7 && key[:7] == "update/" {
			return m.unacknowledged()
		}
	}
	var held resource.Resources
	rest := sum(conversion.Restore(m.total, m.disk.reservedResources()), slices.Collect(m.disk.provider.total.All())...) // without what orphans use
	for _, c := range m.containers {
		counted := slices.ContainsFunc(slices.Collect(l.state.Executors(c.spec.Framework)), func(e *master.Executor) bool {
			return e.Agent == s.AgentID && e.ID == c.spec.Executor
		})
		if c.live() && !counted && l.state.Task(c.spec.Framework, c.spec.Task) == nil {
			rest = rest.Minus(c.spec.Resources.Unallocate())
		}
		if c.live() {
			sum, err := held.Add(c.spec.Resources)
			if err != nil {
				return fmt.Sprintf("resources of the containers on %s: %v", m.name, err)
			}
			held = sum
		}
		if t := m.w.ledger.task(c.spec.Framework, c.spec.Task); c.live() && c.spec.Task != "" && (t == nil || t.ended) {
			return fmt.Sprintf("container %s of task %s is running on %s, but the task has ended", c.id, c.spec.Task, m.name)
		}
	}
	a := l.state.Agent(s.AgentID)
	if total := a.Total.Minus(resource.Sum(a.Uses, func(u *master.Use) resource.Resources { return u.Ending.Unallocate() })); !total.Equal(rest) {
		return fmt.Sprintf("%s has %s for tasks that belong to frameworks, but %s counts %s", p.name, rest, l.name, total)
	}
	if !s.Used.Equal(held.Unallocate()) {
		return fmt.Sprintf("%s counts %s as used, but containers use %s", p.name, s.Used, held)
	}
	return ""
}

// unacknowledged returns a stored update that hasn't been acknowledged, as text.
func (m *machine) unacknowledged() string {
	contents, _ := record.Read(m.disk.live)
	for _, t := range contents.Tasks {
		if f := m.w.ledger.byID[t.Framework]; len(t.Updates) > t.Acknowledged && !(f == nil || f.over()) {
			return fmt.Sprintf("update %d of task %s on %s is not acknowledged", t.Acknowledged, t.ID, m.name)
		}
	}
	return ""
}

// unsettled returns what is still wrong with the scheduler, or "".
func (s *client) unsettled(l *leader) string {
	if !s.subscribed || s.stream == nil || s.stream.l != l {
		return s.name() + " is not subscribed"
	}
	f := l.state.Framework(s.owner.id)
	if f == nil || !f.Connected || f.Stream != s.stream.id {
		return fmt.Sprintf("%s does not consider %s subscribed", l.name, s.name())
	}
	for o := range l.state.Offers() {
		if o.Framework == s.owner.id && !s.holds(o.ID) && s.stream.up.idle() {
			return fmt.Sprintf("%s does not know of offer %s", s.name(), o.ID)
		}
	}
	for _, o := range s.offers {
		if l.state.Offer(o.GetId().GetValue()) == nil {
			return fmt.Sprintf("%s still holds offer %s, which is no longer valid", s.name(), o.GetId().GetValue())
		}
	}
	return ""
}

// unsettled returns a task that is neither running nor known to have ended, or "".
func (f *framework) unsettled(l *leader) string {
	if f.over() {
		return ""
	}
	for _, t := range f.tasks {
		if why := t.unsettled(l); why != "" {
			return why
		}
	}
	for _, o := range f.openOperations() {
		if o.state != mesos.OperationState_OPERATION_UNREACHABLE { // its agent may never come back
			return fmt.Sprintf("framework %s hasn't heard how operation %s has ended, only %s", f.name, o.id, o.state)
		}
	}
	return ""
}

func (t *task) unsettled(l *leader) string {
	live := t.container != nil && t.container.live()
	running := t.state == mesos.TaskState_TASK_RUNNING
	switch {
	case t.ended && live:
		return fmt.Sprintf("task %s of %s has ended with %s, but its container is running", t.id, t.f.name, t.terminal)
	case t.ended:
		return ""
	case live && slices.ContainsFunc(t.group, (*task).failed):
		return fmt.Sprintf("task %s of %s has outlived its group", t.id, t.f.name)
	case live && running:
		known := l.state.Task(t.f.id, t.id)
		if known == nil || known.State != t.state {
			return fmt.Sprintf("task %s of %s is running, but %s does not know", t.id, t.f.name, l.name)
		}
		return ""
	case !live && master.Terminal(t.state), !live && t.state == mesos.TaskState_TASK_UNKNOWN,
		!live && t.state == mesos.TaskState_TASK_UNREACHABLE:
		return ""
	}
	return fmt.Sprintf("task %s of %s is %s for its framework; container running: %t", t.id, t.f.name, t.state, live)
}
