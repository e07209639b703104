package drf

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A framework has only one notice on an agent, but its tasks there may have been named at different times. No task may lose part of its
// time, and no owner may have to wait longer. So the notice asks for all of the resources, but has the next deadline, and only the
// tasks that are due by then.

// deadlineSlack is how long a notice stays after its deadline before the next one replaces it, so that the host has acted on it.
const deadlineSlack = time.Second

// recall says why and when a task is taken back.
type recall struct {
	owner    string // a role
	deadline time.Time
	lacking  vector // the part of the task's resources that the owner needs
}

type noticeKey struct{ framework, agent string }

var _ allocator.Lender = (*Allocator)(nil)

// TakeBack implements allocator.Lender.
func (a *Allocator) TakeBack(_ context.Context, r allocator.TakeBackRequest) ([]allocator.Notice, error) {
	return shift(&a.lending.notices, r.Max), nil
}

// adoptNotice takes over a notice from before a Reset, so that its deadline stays. The next plan withdraws it if nobody needs it.
func (a *Allocator) adoptNotice(n allocator.Notice) {
	a.lending.sent[noticeKey{n.Framework, n.Agent}] = n
	for _, task := range n.Tasks {
		if l := a.agents[n.Agent].borrowingTask(n.Framework, task); l != nil && l.recall == nil {
			l.recall = &recall{owner: n.Owner, deadline: n.Deadline}
			a.lending.named = append(a.lending.named, l)
		}
	}
}

// updateNotices queues a notice wherever the host's differs from what is being taken back now.
func (a *Allocator) updateNotices(now time.Time) {
	s := &a.lending
	named := map[noticeKey][]*loan{}
	for key := range s.sent {
		named[key] = nil
	}
	for _, l := range s.named {
		key := noticeKey{l.framework, l.agent.ID}
		named[key] = append(named[key], l)
	}
	for _, key := range slices.SortedFunc(maps.Keys(named), compareNoticeKeys) {
		n := allocator.Notice{Framework: key.framework, Agent: key.agent}
		if len(named[key]) == 0 {
			delete(s.sent, key)
			s.notices = append(s.notices, n)
			continue
		}
		if a.fillNotice(now, &n, named[key]); !sameNotice(n, s.sent[key]) {
			s.sent[key], s.notices = n, append(s.notices, n)
		}
	}
}

func compareNoticeKeys(a, b noticeKey) int {
	return cmp.Or(cmp.Compare(a.framework, b.framework), cmp.Compare(a.agent, b.agent))
}

func sameNotice(a, b allocator.Notice) bool {
	return a.Deadline.Equal(b.Deadline) && a.Owner == b.Owner && slices.Equal(a.Tasks, b.Tasks) && a.Resources.Equal(b.Resources)
}

// fillNotice describes the tasks that are being taken back from a framework on an agent.
func (a *Allocator) fillNotice(now time.Time, n *allocator.Notice, tasks []*loan) {
	slices.SortFunc(tasks, func(x, y *loan) int {
		return cmp.Or(x.recall.deadline.Compare(y.recall.deadline), cmp.Compare(x.task, y.task))
	})
	next := slices.IndexFunc(tasks, func(l *loan) bool { return now.Before(l.recall.deadline.Add(deadlineSlack)) })
	if next < 0 {
		next = len(tasks) - 1
	}
	n.Deadline, n.Owner = tasks[next].recall.deadline, tasks[next].recall.owner
	var lacking []resource.Resource
	for _, l := range tasks {
		if l.recall.deadline.After(n.Deadline) {
			a.lending.wakeAt(n.Deadline.Add(deadlineSlack))
		} else {
			n.Tasks = append(n.Tasks, l.task)
		}
		for name, amount := range l.recall.lacking {
			if amount > 0 {
				lacking = append(lacking, resource.Resource{Name: a.names.list[name], Kind: resource.KindScalar, Scalar: resource.Scalar(amount), Role: l.role})
			}
		}
	}
	slices.Sort(n.Tasks)
	n.Resources, _ = resource.New(lacking...) // a part of valid resources is valid
}

// wakeAt makes sure that there is a new plan at that time.
func (s *lendingState) wakeAt(at time.Time) {
	if s.wake.IsZero() || at.Before(s.wake) {
		s.wake = at
	}
}
