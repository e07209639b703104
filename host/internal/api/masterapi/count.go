package masterapi

import (
	"context"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// summaryStates are the task states that a summary counts, in this order.
var summaryStates = []mesos.TaskState{
	mesos.TaskState_TASK_STAGING, mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING,
	mesos.TaskState_TASK_KILLING, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_KILLED,
	mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_LOST, mesos.TaskState_TASK_ERROR,
	mesos.TaskState_TASK_UNREACHABLE,
}

// tally counts the tasks of an agent or a framework by state. related has the IDs of the tasks' frameworks if it is for
// an agent, and of their agents if it is for a framework. A nil tally has no tasks.
type tally struct {
	states  master.TaskCounts
	related map[string]bool
}

// tallySize is about how many bytes the tally of an agent takes.
const tallySize = 512

func (t *tally) add(task *master.Task, related string) {
	if t.related == nil {
		t.related = map[string]bool{}
	}
	t.states[task.State]++
	t.related[related] = true
}

// write writes the numbers of tasks, and the related IDs as a list with the given name.
func (t *tally) write(doc *document.Writer, list string) {
	if t == nil {
		t = &tally{}
	}
	for _, s := range summaryStates {
		doc.Int(s.String(), int64(t.states[s]))
	}
	doc.Strs(list, slices.Sorted(maps.Keys(t.related)))
}

// countByAgent counts the tasks that the caller may see, except those of completed frameworks, by agent ID.
func countByAgent(ctx context.Context, v *view.Viewer) map[string]*tally {
	all := map[string]*tally{}
	for t := range v.Tasks(ctx, "", allTasks(v.State)) {
		if v.State.Framework(t.Framework) == nil {
			continue
		}
		if all[t.Agent] == nil {
			all[t.Agent] = &tally{}
		}
		all[t.Agent].add(t, t.Framework)
	}
	return all
}

// countOf counts the tasks of a framework that the caller may see.
func countOf(ctx context.Context, v *view.Viewer, f *master.Framework) *tally {
	all := &tally{}
	for t := range v.TasksOf(ctx, f, allTasks(v.State)) {
		all.add(t, t.Agent)
	}
	return all
}
