package master

import (
	"log/slog"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Notices are the allocator's requests to take back borrowed resources. The master ignores any listed task that doesn't
// borrow. It ignores the whole batch unless Generation matches the latest AllocatorReady event.
type Notices struct {
	Generation uint64
	Batch      []allocator.Notice
}

// subject makes the master handle Notices events in order, so that a notice's cancellation is never handled before the notice.
func (Notices) subject(*Master) subject { return subject{kind: subjectAllocator} }

func (ev Notices) handle(m *Master) {
	loop.Each(m.budget, ev.Batch, func(from allocator.Notice) {
		n := &notice{
			cause: lending.TakeBack, agent: from.Agent, framework: from.Framework, deadline: from.Deadline, resources: from.Resources,
			loans: map[string]uint64{}, owner: from.Owner,
		}
		loop.Each(m.budget, from.Tasks, func(name string) {
			if l := m.loans.get(loanKey(n.agent, n.framework, name)); l != nil {
				n.loans[name] = l.number
			}
		})
		m.budget.Then(func() {
			if m.allocator.Ready && ev.Generation == m.allocator.Generation {
				m.askBack(n)
			}
		})
	})
}

// askBack asks a framework to return borrowed resources by a deadline. A notice without loans withdraws the earlier notice instead.
func (m *Master) askBack(n *notice) {
	if len(n.loans) == 0 {
		m.withdrawNotice(n.key())
		return
	}
	m.info("borrowed resources asked back", slog.String("framework", n.framework), slog.String("agent", n.agent), slog.String("owner", n.owner),
		slog.Time("deadline", n.deadline))
	m.budget.Weigh(n.resources.Size())
	m.giveNotice(n)
	m.setTimer(TimerTakeBack, n.key(), n.due-m.now.Mono)
}

// covers reports whether the notice asks for loan l back. Names can be reused, so it compares the loan's number, too. l may be nil.
func (n *notice) covers(l *loan) bool { return l != nil && n.loans[l.name] == l.number }

// hasLoans reports whether any task or executor that the notice lists still holds borrowed resources.
func (m *Master) hasLoans(n *notice) bool {
	const perLoan = 256 // finding a loan costs about as much as copying this many bytes
	m.budget.Weigh(perLoan * len(n.loans))
	for name := range n.loans {
		if n.covers(m.loans.tree.get(loanKey(n.agent, n.framework, name))) {
			return true
		}
	}
	return false
}

func (m *Master) overdueNotice(l *loan) *notice {
	if l == nil {
		return nil
	}
	n := m.notices.get(noticeKey(l.agent, lending.TakeBack, l.framework))
	if n == nil || !n.covers(l) || m.now.Mono < n.due {
		return nil
	}
	return n
}

// takeBackInterval is how often takeBackTimer runs after a notice's deadline, until the notice's loans have ended.
const takeBackInterval = time.Second

// takeBackTimer enforces an overdue notice to return borrowed resources. It kills the listed tasks, and shuts down their
// executors once the tasks have ended. The work can span several iterations of the event loop, and the notice can change
// in between, so each kill looks up the notice again.
func (m *Master) takeBackTimer(key string) {
	n := m.notices.get(key)
	m.setTimer(TimerTakeBack, key, takeBackInterval)
	var ending resource.Resources
	m.eachBorrower(n, func(t *Task) {
		if t.kill != nil {
			ending = addOrKeep(ending, t.Resources)
			m.budget.Weigh(ending.Size())
		}
	})
	m.eachBorrower(n, func(t *Task) {
		// Spare the task if the kills in progress will free as much as the notice asks for. Wait at most DrainGrace for those kills.
		spared := t.kill == nil && !n.resources.IsEmpty() && ending.Covers(n.resources) && m.now.Mono-n.due < m.cfg.DrainGrace
		if !spared && t.kill.GetKilledBy() != lender {
			m.killIfOverdue(t)
		}
	})
	m.loans.each(loanKey(n.agent, n.framework, executorPrefix), func(l *loan) {
		if l.tasks == 0 && m.overdueNotice(l) != nil {
			m.shutDownBorrower(l)
		}
	})
}

// eachBorrower calls do for each unfinished task of n.framework on n.agent that uses borrowed resources. Some of the
// calls may be deferred to later iterations of the event loop.
func (m *Master) eachBorrower(n *notice, do func(*Task)) {
	m.tasksOn.each(n.agent, func(t *Task) {
		if t.Framework == n.framework && t.borrowing != notBorrowing && !t.freed {
			do(t)
		}
	})
}

// lender is the KilledBy value for tasks that the master takes back. Agents put this text into a task's last status.
const lender = "the master, to take back borrowed resources"

// killIfOverdue kills a borrowing task if its deadline has passed. The task's grace period is capped at DrainGrace, so
// that a borrower can't keep the owner waiting for as long as it likes.
func (m *Master) killIfOverdue(t *Task) {
	const killPolicyField = 12
	m.budget.Weigh(len(t.Encoded))
	n := m.overdueNotice(m.loans.get(loanKey(t.Agent, t.Framework, t.loanName())))
	if n == nil {
		return
	}
	var own mesos.KillPolicy
	var limit *mesos.KillPolicy
	if proto.Unmarshal(protofield.Find(t.Encoded, killPolicyField), &own) != nil || own.GetGracePeriod().GetNanoseconds() > int64(m.cfg.DrainGrace) {
		limit = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: new(int64(m.cfg.DrainGrace))}}
	}
	if t.borrowing != takenBack {
		m.count(countTasksTakenBack)
		m.info("taking back task", slog.String("framework", t.Framework), slog.String("task", t.ID), slog.String("owner", n.owner))
		m.editTask(t.ref()).borrowing = takenBack
	}
	m.tellKill(t, limit, lender)
}

// shutDownBorrower shuts down an executor that still holds borrowed resources after its tasks have ended.
func (m *Master) shutDownBorrower(l *loan) {
	id := strings.TrimPrefix(l.name, executorPrefix)
	if t := m.tasks.get(taskKey(l.framework, id)); t != nil && t.Agent == l.agent && t.borrowing == notBorrowing && !t.freed {
		return // a command task's executor has the same ID as the task, so the shutdown could kill t, which borrows nothing
	}
	if a := m.agents.get(l.agent); a != nil && a.ready {
		m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{
			FrameworkId: l.framework, ExecutorId: id,
		}}})
	}
}

// explainTakeBack sets the reason in the final status of a task whose borrowed resources were taken back. If an earlier leader
// killed the task, this master has no record of that, so explainTakeBack also looks for the cause in the agent's status message.
func explainTakeBack(t *Task, s *mesos.TaskStatus) {
	const killed = "Killed by " + lender
	if t.borrowing == notBorrowing || !Terminal(s.GetState()) || s.GetState() == mesos.TaskState_TASK_FINISHED {
		return
	}
	switch {
	case strings.HasPrefix(s.GetMessage(), killed):
	case t.borrowing == takenBack:
		s.Message = new(strings.TrimSuffix(killed+": "+s.GetMessage(), ": "))
	default:
		return
	}
	s.Reason = mesos.TaskStatus_REASON_CONTAINER_PREEMPTED.Enum()
}
