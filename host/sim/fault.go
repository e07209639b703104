package sim

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// fault is a kind of fault. Its name appears in the coverage.
type fault struct {
	name string
	// inject causes the fault. It reports whether that was possible.
	inject func(w *world) bool
}

const mastersClockSteps = "masters' clock steps"

// allFaults are the kinds of faults that any run can have.
var allFaults = []fault{
	{"link broken", func(w *world) bool { return w.breakLink(0, 20*time.Millisecond) }},
	{"link broken, noticed late", func(w *world) bool { return w.breakLink(2*time.Second, 20*time.Second) }},
	{"messages to the master held up", func(w *world) bool { return w.stall(true, false) }},
	{"messages to the agent held up", func(w *world) bool { return w.stall(false, true) }},
	{"partition", func(w *world) bool { return w.stall(true, true) }},
	{"agent killed", func(w *world) bool { return w.killAgent(false) }},
	{"agent killed in the middle of its effects", func(w *world) bool { return w.killAgent(true) }},
	{"agent drained or deactivated", (*world).drainAgent},
	{"machine maintained", (*world).maintain},
	{"agent shut down for good", (*world).shutDownAgent},
	{"agent's disk full", (*world).fillDisk},
	{"agent's disk nearly full for a while", (*world).lackRoom},
	{"agent lacks its settings for a while", (*world).lackSettings},
	{"agent's disk fails to sync", func(w *world) bool { return w.onMachine(func(m *machine) { m.disk.failing = true }) }},
	{"agent's disk slow to sync", (*world).slowDisk},
	{"agent's resources fail for a while", (*world).loseResources},
	{"agent's machine rebooted", func(w *world) bool { return w.onMachine((*machine).reboot) }},
	{"agent's machine rebooted with a new address", func(w *world) bool {
		return w.onMachine(func(m *machine) {
			m.reboot()
			m.renumber()
		})
	}},
	{"agent killed, and back with a new address", func(w *world) bool {
		return w.onMachine(func(m *machine) {
			if m.process != nil {
				m.process.lose(w.between(time.Second, 20*time.Second))
			}
			m.renumber()
		})
	}},
	{"agent restarted with other attributes and resources", func(w *world) bool { return w.onMachine((*machine).reconfigure) }},
	{"agent's machine reimaged", func(w *world) bool { return w.onMachine((*machine).reimage) }},
	{"agent's clock steps", func(w *world) bool { return w.onMachine(func(m *machine) { m.skew += w.clockStep() }) }},
	{mastersClockSteps, func(w *world) bool { w.skew += w.clockStep(); return true }},
	{"master killed", func(w *world) bool { return w.onLeader((*leader).crash) }},
	{"master killed in the middle of its effects", func(w *world) bool {
		return w.onLeader(func(l *leader) { l.crashAfter = 1 + w.rng.IntN(12) })
	}},
	{"leadership lost", func(w *world) bool { return w.onLeader((*leader).depose) }},
	{"commits slow", func(w *world) bool {
		w.raft.slowUntil = w.now + w.between(time.Second, 6*time.Second)
		return true
	}},
	{"commit fails", (*world).failCommit},
	{"allocator lags", func(w *world) bool { return w.stallAllocator(100*time.Millisecond, time.Second) }},
	{"allocator stopped", func(w *world) bool { return w.stallAllocator(2*time.Second, 8*time.Second) }},
	{"allocator killed", func(w *world) bool { return w.onLeader(func(l *leader) { l.channel.crash() }) }},
	{"allocator reloaded", func(w *world) bool { return w.onLeader(func(l *leader) { l.channel.connect(true) }) }},
	{"allocator given a new snapshot", func(w *world) bool {
		return w.onLeader(func(l *leader) { l.channel.connect(false) })
	}},
	{"allocator rescinds offers", (*world).rescind},
	{"authorizer down", func(w *world) bool { return w.onLeader((*leader).loseAuthorizer) }},
	{"stream broken", func(w *world) bool { return w.breakStream(0, 20*time.Millisecond) }},
	{"stream broken, noticed late", func(w *world) bool { return w.breakStream(time.Second, 10*time.Second) }},
	{"scheduler crashed", (*world).crashScheduler},
	{"framework torn down by an operator", (*world).tearDown},
	{"framework id stolen", (*world).steal},
	{"master killed, and the owners of frameworks lost", (*world).loseOwners},
	{"quotas or weights changed by an operator", (*world).changeRoles},
	{"task killed by an operator", (*world).killTask},
	{"reservations changed by an operator", (*world).operate},
	{"agent marked gone by an operator", (*world).markAgentGone},
}

// Faults returns the names of all kinds of faults.
func Faults() []string {
	var out []string
	for _, f := range slices.Concat(allFaults, lendingFaults) {
		out = append(out, f.name)
	}
	return out
}

// scheduleFault injects faults, one after the other, until the run is calm.
func (w *world) scheduleFault() {
	if len(w.plan.faults) == 0 {
		return
	}
	pause := time.Duration(w.rng.ExpFloat64() * float64(w.plan.faultEvery))
	w.after(pause, func() {
		if w.calm {
			return
		}
		f := w.plan.faults[w.rng.IntN(len(w.plan.faults))]
		w.trace.note("fault", "strikes", f.name)
		if f.inject(w) {
			w.cover.hit("fault", f.name)
		}
		w.scheduleFault()
	})
}

func (w *world) onMachine(do func(*machine)) bool {
	do(w.machines[w.rng.IntN(len(w.machines))])
	return true
}

func (w *world) onLeader(do func(*leader)) bool {
	if w.leader == nil {
		return false
	}
	do(w.leader)
	return true
}

// process returns a random machine's agent process, or nil if none is running there.
func (w *world) process() *process { return w.machines[w.rng.IntN(len(w.machines))].process }

// clockStep returns how far a wall clock jumps.
func (w *world) clockStep() time.Duration {
	return w.between(-time.Hour, time.Hour) / time.Duration([]int{1, 60, 3600}[w.rng.IntN(3)])
}

func (w *world) breakLink(from, to time.Duration) bool {
	p := w.process()
	if p == nil || p.link == nil {
		return false
	}
	// One end notices soon, the other within the given range.
	a, b := w.between(0, 20*time.Millisecond), w.between(from, to)
	if w.chance(0.5) {
		a, b = b, a
	}
	p.link.sever(a, b)
	return true
}

func (w *world) stall(up, down bool) bool {
	m := w.machines[w.rng.IntN(len(w.machines))]
	m.stalledUp, m.stalledDown = m.stalledUp || up, m.stalledDown || down
	length := w.between(50*time.Millisecond, 2*time.Second)
	if w.chance(0.4) {
		length = w.between(5*time.Second, 45*time.Second)
	}
	w.after(length, m.heal)
	return true
}

func (w *world) killAgent(amid bool) bool {
	p := w.process()
	if p == nil {
		return false
	}
	if amid {
		p.crashAfter = 1 + w.rng.IntN(8)
		return true
	}
	p.kill()
	return true
}

func (w *world) shutDownAgent() bool {
	p := w.process()
	if p == nil {
		return false
	}
	p.post(agent.Shutdown{Reason: "requested by an operator"})
	w.killOn(p.a.State().AgentID)
	return true
}

// killOn makes schedulers kill their tasks on an agent, including new ones, while something else happens to the
// agent.
func (w *world) killOn(agent string) {
	for range 5 {
		w.after(w.between(0, 100*time.Millisecond), func() {
			for _, s := range w.schedulers {
				if s.owner == nil {
					continue
				}
				for _, t := range s.owner.open() {
					if t.agent == agent && w.chance(0.5) {
						s.killTask(t)
					}
				}
			}
		})
	}
}

func (w *world) fillDisk() bool {
	return w.onMachine(func(m *machine) { m.disk.full = true })
}

// lackRoom makes a machine's disk too full for new tasks for a while.
func (w *world) lackRoom() bool {
	return w.onMachine(func(m *machine) {
		m.setLacking("work_dir /work has less than 16 MiB free")
		if m.process != nil {
			m.process.post(agent.DiskUsed{Share: 1})
			m.process.post(preemptAll(m.process.a.State()))
		}
		w.after(w.between(time.Second, 10*time.Second), func() { m.setLacking("") })
	})
}

// lackSettings keeps an agent from being offered for a while, as if it were behind the cluster's file.
func (w *world) lackSettings() bool {
	return w.onMachine(func(m *machine) {
		if p := m.process; p != nil {
			p.post(agent.HoldChanged{Reason: "it doesn't have the cluster's settings"})
			w.after(w.between(time.Second, 10*time.Second), func() { p.post(agent.HoldChanged{}) })
		}
	})
}

// preemptAll is the estimate of a plugin that wants everything back. No task here has revocable resources, so the agent must ignore it.
func preemptAll(s *agent.State) (e agent.Estimated) {
	for _, c := range s.EstimateRequest().Containers {
		e.Preempt = append(e.Preempt, oversubscription.Preemption{Container: c.ID})
	}
	return e
}

// loseResources makes one of a machine's resources fail, such as its CPUs.
func (w *world) loseResources() bool {
	return w.onMachine(func(m *machine) {
		all := slices.Collect(m.total.All())
		lost := all[w.rng.IntN(len(all))].Name
		m.setWorking(m.total.Filter(func(r resource.Resource) bool { return r.Name != lost }))
		w.after(w.between(time.Second, 10*time.Second), func() { m.setWorking(m.total) })
	})
}

func (w *world) slowDisk() bool {
	return w.onMachine(func(m *machine) {
		m.slowSync = w.between(time.Second, 5*time.Second)
		w.after(w.between(time.Second, 10*time.Second), func() { m.slowSync = 0 })
	})
}

// failCommit loses a pending registry change together with the leadership.
func (w *world) failCommit() bool {
	if w.leader == nil || len(w.raft.waiting) == 0 {
		return false
	}
	w.leader.depose()
	return true
}

func (w *world) stallAllocator(from, to time.Duration) bool {
	return w.onLeader(func(l *leader) {
		c := l.channel
		c.stalled = true
		w.after(w.between(from, to), c.resume)
	})
}

// loseAuthorizer stops the master's authorizer for a while.
func (l *leader) loseAuthorizer() {
	if l.unauthorized {
		return
	}
	l.unauthorized = true
	l.post(master.AuthorizerDown{})
	l.w.after(l.w.between(100*time.Millisecond, 10*time.Second), func() {
		l.unauthorized = false
		l.post(master.AuthorizerReady{})
	})
}

func (w *world) breakStream(from, to time.Duration) bool {
	st := w.schedulers[w.rng.IntN(len(w.schedulers))].stream
	if st == nil {
		return false
	}
	a, b := w.between(0, 20*time.Millisecond), w.between(from, to)
	if w.chance(0.5) {
		a, b = b, a
	}
	st.sever(a, b)
	return true
}

func (w *world) crashScheduler() bool {
	s := w.schedulers[w.rng.IntN(len(w.schedulers))]
	if s.alive == 0 {
		return false
	}
	s.crash()
	return true
}

func (w *world) killTask() bool {
	s := w.schedulers[w.rng.IntN(len(w.schedulers))]
	if w.leader == nil || s.owner == nil || len(s.owner.open()) == 0 {
		return false
	}
	open := s.owner.open()
	w.lastID++
	w.leader.post(master.KillTask{
		Framework: s.owner.id, Task: open[w.rng.IntN(len(open))].id, Principal: "operator", Reply: master.ReplyID(w.lastID),
	})
	return true
}

func (w *world) tearDown() bool {
	s := w.schedulers[w.rng.IntN(len(w.schedulers))]
	if w.leader == nil || s.owner == nil || s.owner.id == "" || w.chance(0.8) {
		return false
	}
	s.owner.tornDown = true
	w.lastID++
	w.leader.post(master.Teardown{Framework: s.owner.id, Principal: "operator", Reply: master.ReplyID(w.lastID)})
	return true
}

// rescind takes back a random offer, as another allocator than ours might.
func (w *world) rescind() bool {
	l := w.leader
	if l == nil {
		return false
	}
	offers := slices.Collect(l.state.Offers())
	if len(offers) == 0 {
		return false
	}
	o := offers[w.rng.IntN(len(offers))]
	l.post(master.Rescissions{Generation: l.channel.generation, Batch: []allocator.Rescission{{Framework: o.Framework, Agent: o.Agent}}})
	return true
}

// markAgentGone gives up an agent for good. Later, its machine is reimaged, since no master accepts the agent any more.
func (w *world) markAgentGone() bool {
	m := w.machines[w.rng.IntN(len(w.machines))]
	if w.leader == nil || m.process == nil || m.process.a.State() == nil || m.process.a.State().AgentID == "" {
		return false
	}
	id, instance := m.process.a.State().AgentID, m.instance
	for range 1 + w.rng.IntN(2) { // a second request has to wait for the first one's commit
		w.lastID++
		w.leader.post(master.MarkAgentGone{Agent: id, Principal: "operator", Reply: master.ReplyID(w.lastID)})
	}
	w.givenUp[id] = func() {
		if m.instance == instance {
			m.reimage()
		}
	}
	w.after(w.between(0, time.Minute), w.givenUp[id])
	return true
}
