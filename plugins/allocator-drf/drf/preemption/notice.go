package preemption

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Each task has its own exact deadline, but a framework gets only one notice per agent. So the notice lists only the next deadline
// and the tasks that are due by then. The notice's resources still cover all of the framework's preempted tasks on that agent.

// deadlineSlack is how long a notice stays after its deadline, so that the host acts on it before the next notice replaces it.
const deadlineSlack = time.Second

type noticeKey struct{ framework, agent string }

// Notices removes and returns queued notices for the host, up to the given number.
func (p *Preemptor) Notices(most int) []allocator.Notice { return shift(&p.notices, most) }

// AdoptNotice takes over a notice from before a Reset, and keeps its deadline. The next plan withdraws the notice if no owner needs it.
func (p *Preemptor) AdoptNotice(n allocator.Notice) {
	p.sent[noticeKey{n.Framework, n.Agent}] = n
	for _, task := range n.Tasks {
		if l := p.cluster.Agents[n.Agent].BorrowingTask(n.Framework, task); l != nil && l.Preemption == nil {
			l.Preemption = &cluster.Preemption{Owner: n.Owner, Deadline: n.Deadline}
			p.targets = append(p.targets, l)
		}
	}
}

// updateNotices queues a notice for each framework and agent whose tasks to preempt have changed. An empty notice cancels the last one.
func (p *Preemptor) updateNotices(now time.Time) {
	targets := map[noticeKey][]*cluster.Loan{}
	for key := range p.sent {
		targets[key] = nil
	}
	for _, l := range p.targets {
		key := noticeKey{l.Framework, l.Agent.ID}
		targets[key] = append(targets[key], l)
	}
	for _, key := range slices.SortedFunc(maps.Keys(targets), compareNoticeKeys) {
		n := allocator.Notice{Framework: key.framework, Agent: key.agent}
		if len(targets[key]) == 0 {
			delete(p.sent, key)
			p.notices = append(p.notices, n)
			continue
		}
		if p.fillNotice(now, &n, targets[key]); !sameNotice(n, p.sent[key]) {
			p.sent[key], p.notices = n, append(p.notices, n)
		}
	}
}

func compareNoticeKeys(a, b noticeKey) int {
	return cmp.Or(cmp.Compare(a.framework, b.framework), cmp.Compare(a.agent, b.agent))
}

func sameNotice(a, b allocator.Notice) bool {
	return a.Deadline.Equal(b.Deadline) && a.Owner == b.Owner && slices.Equal(a.Tasks, b.Tasks) && a.Resources.Equal(b.Resources)
}

func (p *Preemptor) fillNotice(now time.Time, n *allocator.Notice, tasks []*cluster.Loan) {
	slices.SortFunc(tasks, func(x, y *cluster.Loan) int {
		return cmp.Or(x.Preemption.Deadline.Compare(y.Preemption.Deadline), cmp.Compare(x.Task, y.Task))
	})
	next := slices.IndexFunc(tasks, func(l *cluster.Loan) bool { return now.Before(l.Preemption.Deadline.Add(deadlineSlack)) })
	if next < 0 {
		next = len(tasks) - 1
	}
	n.Deadline, n.Owner = tasks[next].Preemption.Deadline, tasks[next].Preemption.Owner
	var lacking []resource.Resource
	for _, l := range tasks {
		if l.Preemption.Deadline.After(n.Deadline) {
			p.wakeAt(n.Deadline.Add(deadlineSlack))
		} else {
			n.Tasks = append(n.Tasks, l.Task)
		}
		for name, amount := range l.Preemption.Needed {
			if amount > 0 {
				text := p.cluster.Names.List[name]
				lacking = append(lacking, resource.Resource{Name: text, Kind: resource.KindScalar, Scalar: resource.Scalar(amount), Role: l.Role})
			}
		}
	}
	slices.Sort(n.Tasks)
	n.Resources, _ = resource.New(lacking...) // can't fail, because a subset of valid resources is also valid
}

func (p *Preemptor) wakeAt(at time.Time) {
	if p.wake.IsZero() || at.Before(p.wake) {
		p.wake = at
	}
}
