package census

import (
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// Limits of the history. In a busy cluster, it covers less than an hour.
const (
	maxAge       = time.Hour
	maxHistory   = 16 << 20 // bytes
	shortestSpan = time.Second
	// largestTask leaves out tasks with huge descriptions. A few of them would take the whole history, and push out all others.
	largestTask = 64 << 10
)

// span is how a task or an agent was for some time. The times are Unix milliseconds.
type span struct {
	task         *Task
	agent        *Agent
	since, until int64
}

// size returns roughly how many bytes a span keeps in memory.
func (s span) size() int {
	const overhead, decoded = 300, 3 // decoded resources take about three times their Size
	switch {
	case s.task != nil:
		return overhead + master.TaskChange{Old: s.task.Task}.Size() + len(s.task.Text)
	case s.agent != nil && s.agent.Registered != nil:
		return overhead + master.AgentChange{Old: s.agent.Registered}.Size() + decoded*s.agent.Registered.Total.Size()
	}
	return overhead
}

// history has the spans that have ended, in that order. It never overwrites one, so readers can share the slice.
type history struct {
	spans []span
	bytes int
	// owners counts the spans that keep each description of a framework in memory.
	owners map[*master.Framework]int
	since  int64 // from when on no span is missing
}

func newHistory(since int64) history {
	return history{since: since, owners: map[*master.Framework]int{}}
}

func (h *history) add(s span) {
	if s.until-s.since >= shortestSpan.Milliseconds() && (s.task == nil || len(s.task.Encoded) <= largestTask) {
		if s.agent != nil {
			s.agent = s.agent.withoutUses()
		}
		h.spans = append(h.spans, s)
		h.charge(s, 1)
	}
}

func (h *history) charge(s span, times int) {
	if h.bytes += times * s.size(); s.task == nil {
		return
	}
	before := len(h.owners)
	count(h.owners, s.task.Owner, times)
	h.bytes += (len(h.owners) - before) * ownerSize(s.task.Owner)
}

// trim forgets the oldest spans if there are too many, and reports whether it did. It has to copy the rest, so it
// forgets many at once.
func (h *history) trim(now int64) bool {
	older := func(age time.Duration) bool { return len(h.spans) > 0 && h.spans[0].until < now-age.Milliseconds() }
	if h.bytes <= maxHistory && !older(maxAge+time.Minute) {
		return false
	}
	for h.bytes > maxHistory*9/10 || older(maxAge) {
		h.charge(h.spans[0], -1)
		h.since, h.spans = h.spans[0].until, h.spans[1:]
	}
	h.spans = append([]span(nil), h.spans...)
	return true
}

// LayoutAt returns where the tasks were at an earlier time. Of the agents' Usage, only Total is that of the time. It
// visits all tasks.
func (s *Sight) LayoutAt(ctx context.Context, when time.Time) *Layout {
	at, l := max(when.UnixMilli(), s.Since.UnixMilli()), &Layout{}
	for a := range s.Layout.agents {
		if a.since <= at {
			l.setAgent(a.ID, a)
		}
	}
	for t := range s.tasks {
		if t.since <= at {
			l.addTask(t, 1)
		}
	}
	var ended []*Task
	for _, p := range s.past {
		switch {
		case at < p.since || at >= p.until:
		case p.task != nil:
			ended = append(ended, p.task)
		default:
			l.setAgent(p.agent.ID, s.may.agent(ctx, p.agent))
		}
	}
	for t := range s.may.selectTasks(ctx, s.State, slices.Values(ended)) {
		l.addTask(t, 1)
	}
	return l
}
