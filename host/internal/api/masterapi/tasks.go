package masterapi

import (
	"cmp"
	"context"
	"iter"
	"math"
	"net/url"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/legacy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// defaultTasks is how many tasks /tasks returns if there is no `limit`.
const defaultTasks = 100

func writeTaskList(doc *document.Writer, key string, all iter.Seq[*master.Task]) {
	doc.BeginList(key)
	for t := range all {
		legacy.Task(doc, view.TaskMessage(t), t.Resources)
	}
	doc.EndList()
}

// allTasks returns a list of all tasks, including unreachable and completed ones.
func allTasks(s *master.State) view.TaskList {
	return func(framework string) iter.Seq[*master.Task] {
		return func(yield func(*master.Task) bool) {
			for _, list := range []view.TaskList{s.Tasks, s.UnreachableTasks, s.CompletedTasks} {
				for t := range list(framework) {
					if !yield(t) {
						return
					}
				}
			}
		}
	}
}

// writeTasks writes /tasks. The parameters task_id and framework_id select tasks; limit and offset select a page. Tasks
// are sorted by the time of their first update, latest first unless `order` is asc.
func writeTasks(ctx context.Context, doc *document.Writer, v *view.Viewer, q url.Values) {
	offset, limit := number(q, "offset", 0), number(q, "limit", defaultTasks)
	first := newFirst(offset+min(limit, math.MaxInt-offset), q.Get("order") == "asc")
	id := q.Get("task_id")
	for t := range v.Tasks(ctx, q.Get("framework_id"), allTasks(v.State)) {
		if id == "" || id == t.ID {
			first.add(t)
		}
	}
	found := first.sorted()
	v.Hold(ctx, 32*len(found))
	doc.Begin("")
	writeTaskList(doc, "tasks", slices.Values(found[min(offset, len(found)):]))
	doc.End()
}

// writeOrphans writes /orphans: the tasks that belong to no framework.
func writeOrphans(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	doc.Begin("")
	doc.BeginList("orphans")
	for o := range v.Orphans(ctx) {
		doc.Begin("")
		doc.Str("id", o.ID)
		doc.Str("framework_id", o.Framework)
		doc.Str("agent_id", o.Agent)
		legacy.Resources(doc, "resources", v.Resources(ctx, o.Resources))
		doc.End()
	}
	doc.EndList()
	doc.End()
}

// firstTasks finds the tasks that come first in a list, and keeps only a few more than necessary.
type firstTasks struct {
	n         int // how many are wanted
	ascending bool
	found     []startedTask
}

type startedTask struct {
	*master.Task
	start float64
}

func newFirst(n int, ascending bool) *firstTasks { return &firstTasks{n: n, ascending: ascending} }

func (f *firstTasks) add(t *master.Task) {
	if f.found = append(f.found, startedTask{t, startOf(t)}); len(f.found)/2 > max(f.n, defaultTasks) {
		f.sorted()
	}
}

// sorted returns the tasks that come first, in order.
func (f *firstTasks) sorted() []*master.Task {
	slices.SortStableFunc(f.found, func(a, b startedTask) int {
		c := cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.Framework, b.Framework), cmp.Compare(a.ID, b.ID))
		if f.ascending {
			return c
		}
		return -c
	})
	f.found = f.found[:min(f.n, len(f.found))]
	out := make([]*master.Task, 0, len(f.found))
	for _, t := range f.found {
		out = append(out, t.Task)
	}
	return out
}

// startOf returns the time of a task's first update, in seconds. It is infinite if there was none yet.
func startOf(t *master.Task) float64 {
	if start, ok := t.FirstTimestamp(); ok {
		return start
	}
	return math.Inf(1)
}

// number returns a parameter that is a whole number. If the parameter is missing or invalid, it returns otherwise, as
// Mesos does.
func number(q url.Values, name string, otherwise int) int {
	n, err := strconv.Atoi(q.Get(name))
	if err != nil || n < 0 {
		return otherwise
	}
	return n
}
