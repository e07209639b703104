package sim

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// ledger records the truth about all frameworks and tasks, which no single process knows.
type ledger struct {
	w          *world
	frameworks []*framework
	byID       map[string]*framework
}

// framework is a framework, starting with its client's first subscription.
type framework struct {
	c          *client
	id         string // empty until a master has assigned one
	name       string
	checkpoint bool
	aware      bool // partition-aware
	tasks      []*task
	byID       map[string]*task
	operations []*operation
	tornDown   bool // somebody has asked to remove it
	removed    bool // its client knows that it has been removed
	shutDown   bool // a master has removed it and told an agent; a later master may not know
}

// task is a task that a framework has asked for.
type task struct {
	f     *framework
	id    string
	agent string
	// executor is the id of its executor, and group has the tasks that end with it.
	executor string
	group    []*task
	// known is set once a master has launched the task.
	known bool
	// state is the latest state that the framework was told. ended is set once the task has ended for good, in
	// state terminal. Some final states can be revoked, and don't count.
	state    mesos.TaskState
	ended    bool
	terminal mesos.TaskState
	// lostIn is the epoch in which a master lost the task because its agent disconnected.
	lostIn uint64
	// These are uuids of updates. updates were stored by agents, and heard were received by the framework, each
	// once and in order. acknowledged were acknowledged by the framework, and a master has forwarded that to
	// the agent for those in passed.
	updates, heard       [][16]byte
	acknowledged, passed map[[16]byte]bool
	// excused are updates that a master acknowledged itself, because it had ended the task.
	excused map[[16]byte]bool
	// on is the machine whose agent stored the task, and container the container that was launched for it.
	on        *machine
	container *container
	// rebooted is set if the agent's machine lost unsynced writes. stray is set if a deposed master launched
	// the task; the new leader may then tell the framework that the task doesn't exist.
	rebooted, stray bool
	// takenDown is set if its agent was removed for maintenance.
	takenDown bool
	// mayBorrow is set if its framework has accepted that it might borrow, and borrows if a master has marked it so.
	mayBorrow, borrows bool
	// service is set if its command must not end by itself.
	service bool
}

func newLedger(w *world) ledger { return ledger{w: w, byID: map[string]*framework{}} }

// framework adds a client's new framework.
func (l *ledger) framework(c *client) *framework {
	f := &framework{
		c: c, name: c.name(), checkpoint: c.info.GetCheckpoint(),
		aware: c.has(mesos.FrameworkInfo_Capability_PARTITION_AWARE), byID: map[string]*task{},
	}
	l.frameworks = append(l.frameworks, f)
	return f
}

// subscribed records the id that a framework was assigned.
func (l *ledger) subscribed(f *framework, id string) {
	if f.id != "" && f.id != id {
		l.w.violate("framework %s has id %s, but was told that it is %s", f.name, f.id, id)
	}
	f.id = id
	if other := l.byID[id]; other != nil && other != f {
		l.w.violate("frameworks %s and %s have the same id %s", f.name, other.name, id)
	}
	l.byID[id] = f
}

// removed records that a client has heard that its framework was removed.
func (l *ledger) removed(f *framework) { f.removed = true }

// task returns a task, or nil if no framework has asked for it.
func (l *ledger) task(framework, id string) *task {
	if f := l.byID[framework]; f != nil {
		return f.byID[id]
	}
	return nil
}

func (l *ledger) isService(framework, id string) bool {
	t := l.task(framework, id)
	return t != nil && t.service
}

// asked adds a task that a framework has asked for.
func (l *ledger) asked(f *framework, info *mesos.TaskInfo) {
	t := &task{
		f: f, id: info.GetTaskId().GetValue(), agent: info.GetAgentId().GetValue(),
		state:        mesos.TaskState_TASK_STAGING,
		acknowledged: map[[16]byte]bool{}, passed: map[[16]byte]bool{},
		excused: map[[16]byte]bool{},
	}
	f.tasks = append(f.tasks, t)
	f.byID[t.id] = t
}

// open returns a framework's tasks that haven't ended for good.
func (f *framework) open() []*task {
	var out []*task
	for _, t := range f.tasks {
		if !t.ended {
			out = append(out, t)
		}
	}
	return out
}

func (f *framework) running() int { return len(f.open()) }

// over reports whether the framework won't acknowledge any more updates.
func (f *framework) over() bool { return f.tornDown || f.removed || f.shutDown }

// heard checks and records a status that a framework has received.
func (l *ledger) heard(f *framework, s *mesos.TaskStatus, by *leader) {
	l.w.cover.hit("state", s.GetState().String())
	t := f.byID[s.GetTaskId().GetValue()]
	if t == nil {
		if id := s.GetTaskId().GetValue(); id != "no-such-task" {
			l.w.violate("framework %s got a status for task %s, which it never asked for", f.name, id)
		}
		return
	}
	l.w.trace.begin(f.name, "learns").str("task", t.id).str("state", s.GetState().String()).
		str("reason", reason(s)).data(s.GetUuid()).end()
	l.heardReason(t, s)
	if by.deposed && len(s.GetUuid()) == 0 {
		return // it doesn't know what has happened since
	}
	fresh := true
	if len(s.GetUuid()) == 16 {
		fresh = l.inOrder(t, [16]byte(s.GetUuid()))
	}
	if !fresh {
		return
	}
	if t.ended {
		// Schedulers only reconcile open tasks. But if the task ends at the same time, the master may already
		// have forgotten it when the request arrives.
		crossed := s.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION && !exists(s.GetState())
		if s.GetState() != t.terminal && !t.rebooted && !t.stray && !t.takenDown && !crossed && !f.over() {
			l.w.violate("task %s of %s has ended with %s, but its framework was then told %s (%s)", t.id, f.name,
				t.terminal, s.GetState(), reason(s))
		}
		return
	}
	if t.lostIn == by.epoch && exists(s.GetState()) {
		l.w.violate("task %s of %s was lost with its agent's connection, but the same master then reported %s", t.id,
			f.name, s.GetState())
	}
	t.state = s.GetState()
	if s.GetReason() == mesos.TaskStatus_REASON_AGENT_DISCONNECTED {
		t.lostIn = by.epoch
	}
	if final(f, s) {
		t.ended, t.terminal = true, s.GetState()
	}
}

// exists reports whether a state means that the task exists.
func exists(s mesos.TaskState) bool {
	return !master.Terminal(s) && s != mesos.TaskState_TASK_UNKNOWN && s != mesos.TaskState_TASK_UNREACHABLE
}

func reason(s *mesos.TaskStatus) string {
	if s.Reason == nil {
		return ""
	}
	return s.GetReason().String()
}

// inOrder checks that a framework receives all updates of a task in the order in which they were made. It
// reports whether this is the first time that it receives this one.
func (l *ledger) inOrder(t *task, uuid [16]byte) (first bool) {
	if slices.Contains(t.heard, uuid) {
		return false
	}
	at := slices.Index(t.updates, uuid)
	next := len(t.heard)
	for next < len(t.updates) && next < at && t.excused[t.updates[next]] {
		next++
	}
	switch {
	case at < 0:
		// The agent invented the update for an unknown task, and hasn't stored it.
		l.w.cover.hit("outcome", "update of a task unknown to the agent")
		return true
	case at != next && !t.rebooted && !t.f.over():
		l.w.violate("framework %s got update %d of task %s after %d others: one was lost, or they are out of order",
			t.f.name, at, t.id, len(t.heard))
	}
	t.heard = append(slices.Clone(t.updates[:at]), uuid)
	return true
}

// final reports whether a status means that a task has ended for good. Some statuses can be revoked when the
// agent returns: TASK_LOST for a task on an unreachable agent, which frameworks get that aren't
// partition-aware, and what a master decides about tasks without checkpointing when their agent disconnects.
func final(f *framework, s *mesos.TaskStatus) bool {
	own := len(s.GetUuid()) == 0
	lost := s.GetState() == mesos.TaskState_TASK_LOST || s.GetState() == mesos.TaskState_TASK_GONE
	if own && lost && !f.checkpoint {
		return false
	}
	switch s.GetState() {
	case mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_KILLED,
		mesos.TaskState_TASK_ERROR, mesos.TaskState_TASK_DROPPED, mesos.TaskState_TASK_GONE,
		mesos.TaskState_TASK_GONE_BY_OPERATOR:
		return true
	case mesos.TaskState_TASK_LOST:
		if f.aware && s.GetReason() != mesos.TaskStatus_REASON_AGENT_REMOVED {
			return true
		}
		switch s.GetReason() {
		case mesos.TaskStatus_REASON_AGENT_REMOVED, mesos.TaskStatus_REASON_RECONCILIATION:
			return false
		}
		return true
	}
	return false
}

// acknowledged records that a framework has acknowledged an update.
func (l *ledger) acknowledged(f *framework, s *mesos.TaskStatus) {
	if t := f.byID[s.GetTaskId().GetValue()]; t != nil {
		t.acknowledged[[16]byte(s.GetUuid())] = true
	}
}

// rebooted records that a machine has lost its unsynced writes.
func (l *ledger) rebooted(m *machine) {
	for _, f := range l.frameworks {
		for _, t := range f.tasks {
			if t.on == m {
				t.rebooted = true
			}
		}
	}
}
