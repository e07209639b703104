package agent

import (
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
)

// question is an Authorize effect without an answer. It keeps a task and its framework's description in memory, even if the task ends or
// the description changes. A tenant can make its questions wait until the launch timeout, so the tenant is charged for both.
type question struct {
	principal   string
	description sharedBytes
	size        int  // without the description
	charged     bool // set once the task or executor has ended; size then counts toward the principal's memory
}

// sharedBytes identifies a slice's memory. Launches usually share their framework's description, which then counts once.
type sharedBytes struct {
	first *byte
	size  int
}

// authorize asks whether a task or an executor of a launch may run. The answer has the same id.
func (a *Agent) authorize(id string, f *framework, run *linkv1.RunTask, task []byte, trusts runas.Trusts, group map[string]float64) {
	description := sharedBytes{&run.FrameworkInfo[0], len(run.FrameworkInfo)} // not empty: it has the framework's ID
	a.questions[id] = &question{principal: f.principal, description: description, size: questionBytes + len(task) + len(run.Caller)}
	if a.askedWith[description]++; a.askedWith[description] == 1 {
		a.charge(f, description.size)
	}
	a.emit(Authorize{Container: id, Principal: f.principal, Framework: run.FrameworkInfo, Task: task, Caller: run.Caller, Trusts: trusts, Group: group})
}

// abandonQuestion charges for a question whose task or executor has ended, unless it has been answered.
func (a *Agent) abandonQuestion(id string) {
	if q := a.questions[id]; q != nil && !q.charged {
		q.charged = true
		a.quota.Charge(q.principal, q.size)
		delete(a.undecided, id) // the group would keep its executor in memory
	}
}

// forgetQuestion refunds what was charged for a question that has been answered.
func (a *Agent) forgetQuestion(id string) {
	q := a.questions[id]
	if q == nil {
		return
	}
	delete(a.questions, id)
	if q.charged {
		a.quota.Charge(q.principal, -q.size)
	}
	if a.askedWith[q.description]--; a.askedWith[q.description] == 0 {
		delete(a.askedWith, q.description)
		a.quota.Charge(q.principal, -q.description.size)
	}
}
