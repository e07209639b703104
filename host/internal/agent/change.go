package agent

import (
	"bytes"
	"slices"
)

// Change is about a task, or if Task is nil, about the framework.
type Change struct {
	// Framework has only its ID, Principal and Info.
	Framework *Framework
	// Added and Removed say whether the task or the framework is new, or the framework has completed.
	Added, Removed bool
	Task           *Task
	// Statuses are the new ones of a task that isn't new.
	Statuses [][]byte
	// Forgotten is the size of a removed operation, which older states keep in memory. If it's set, the only other field is
	// Framework.Principal.
	Forgotten int

	labels int // the number of labels on the executor, if it's added with this task; states keep them decoded
}

// Size returns roughly how many bytes stay in memory because of the change.
func (c Change) Size() int {
	size := 500
	if c.Task == nil {
		return size + len(c.Framework.Info) + c.Forgotten
	}
	statuses := c.Statuses // the earlier ones and the description are shared with earlier changes
	if c.Added {           // the description from the master's message, its record, and the decoded parts
		const labelSize = 96 // even if it's empty
		size, statuses = size+max(3*len(c.Task.Info), len(c.Task.Info)+labelSize*c.labels), c.Task.Statuses
	}
	for _, s := range statuses {
		size += len(s)
	}
	const sliceHeader = 24
	return size + sliceHeader*len(c.Task.Statuses)
}

// Owner returns the principal of the framework.
func (c Change) Owner() string { return c.Framework.Principal }

// Changes returns the current state, and what has changed since the last call, in order. The agent only records changes
// after the first call.
func (a *Agent) Changes() (*State, []Change) {
	state := a.State() // call this first, because publishing records changes
	changes := a.view.changes
	a.view.changes, a.view.recording = nil, true
	return state, changes
}

func (v *view) record(c Change) {
	if v.recording {
		v.changes = append(v.changes, c)
	}
}

// recordFramework records that a framework is new or has changed, if so. It returns the value for Change.Framework.
func (v *view) recordFramework(f *framework) *Framework {
	old := f.view.recorded
	f.view.recorded = &Framework{ID: f.id, Principal: f.principal, Info: f.info} // always replace it, to free an old copy of Info
	if old == nil || !bytes.Equal(old.Info, f.info) {
		v.record(Change{Framework: f.view.recorded, Added: old == nil})
	}
	return f.view.recorded
}

// recordTasks records how an executor's tasks differ from what readers see so far. It takes about as long as its snapshot.
func (v *view) recordTasks(e *executor, now *Executor) {
	f, known, completed := v.recordFramework(e.framework), map[string]*Task{}, e.forgotten
	e.forgotten = nil
	labels := len(now.Labels.GetLabels()) // the tasks share them, so only the first one counts them
	if old, ok := e.framework.view.executors.Get([]byte(e.key)); ok {
		if old.Labels == now.Labels {
			labels = 0
		}
		for _, t := range slices.Concat(old.Terminated, old.Tasks, old.Queued) {
			known[t.ID] = t
		}
	}
	for _, t := range slices.Concat(completed, now.Terminated, now.Tasks, now.Queued) {
		if was := known[t.ID]; was == nil {
			v.record(Change{Framework: f, Task: t, Added: true, labels: labels})
			labels = 0
		} else if statuses := newStatuses(was.Statuses, t.Statuses); len(statuses) > 0 {
			v.record(Change{Framework: f, Task: t, Statuses: statuses})
		}
		delete(known, t.ID) // another task with that ID is a new one
	}
}

// recordRefusal records the end of tasks whose container was never launched.
func (v *view) recordRefusal(e *executor) {
	last := &Executor{}
	for _, t := range e.tasks {
		last.Terminated = append(last.Terminated, t.snapshot())
	}
	v.recordTasks(e, last)
}

func newStatuses(old, now [][]byte) [][]byte {
	n := len(now)
	for n > 0 && !slices.ContainsFunc(old, func(s []byte) bool { return bytes.Equal(s, now[n-1]) }) {
		n--
	}
	return now[n:]
}
