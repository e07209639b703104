package master

import (
	"bytes"
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A task borrows resources if it doesn't fit into the ordinary offers in its ACCEPT call. Only borrowing tasks are ever
// preempted. The master marks them with a label, which agents store, so a new leader can tell which tasks borrow.
//
// Executors are marked too. Borrowing tasks never share an executor with ordinary tasks, because if an executor ignores
// a kill, the agent shuts down all of that executor's tasks.

func labelValue(labels *mesos.Labels, key string) (value string, found bool) {
	for _, l := range labels.GetLabels() {
		if l.GetKey() == key {
			return l.GetValue(), true
		}
	}
	return "", false
}

// borrowingOf returns whether a framework wants borrowed offers, according to its labels.
func borrowingOf(info *mesos.FrameworkInfo) allocator.Borrowing {
	switch value, found := labelValue(info.GetLabels(), lending.FrameworkLabel); {
	case !found:
		return allocator.BorrowingUnaware
	case value == "true":
		return allocator.BorrowingWanted
	default:
		return allocator.BorrowingUnwanted
	}
}

// withMark returns a copy of labels with lending.BorrowedLabel added.
func withMark(labels *mesos.Labels) *mesos.Labels {
	return &mesos.Labels{Labels: append(slices.Clip(labels.GetLabels()), &mesos.Label{Key: new(lending.BorrowedLabel), Value: new("true")})}
}

// hasMark reports whether the given labels field of an encoded message has lending.BorrowedLabel.
func hasMark(encoded []byte, field protofield.Number) bool {
	labels := protofield.Find(encoded, field)
	return bytes.Contains(labels, []byte(lending.BorrowedLabel)) && slices.ContainsFunc(appendLabels(nil, labels, math.MaxInt), func(l [2][]byte) bool {
		return string(l[0]) == lending.BorrowedLabel && string(l[1]) == "true"
	})
}

// checkUnmarked returns an error if a framework has set lending.BorrowedLabel on a task or its executor.
func checkUnmarked(info *mesos.TaskInfo) error {
	_, task := labelValue(info.GetLabels(), lending.BorrowedLabel)
	if _, executor := labelValue(info.GetExecutor().GetLabels(), lending.BorrowedLabel); task || executor {
		return mesosErrorf("Only the master can set the label '%s'", lending.BorrowedLabel)
	}
	return nil
}

func withBorrowedAttribute(attributes []*mesos.Attribute) []*mesos.Attribute {
	return append(slices.Clip(attributes), &mesos.Attribute{
		Name: new(lending.BorrowedLabel), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: new("true")},
	})
}

// fitsOrdinary reports whether r fits into what is left of the offers, without using borrowed resources.
func (x *acceptance) fitsOrdinary(r resource.Resources) bool {
	return x.borrowedLeft.IsEmpty() || x.left.Minus(x.borrowedLeft).Covers(r)
}

// borrowIfNeeded marks validated tasks and their executor as borrowing if they need borrowed resources. It fails if they aren't allowed
// to borrow. The executor may be nil. The total argument is the sum of the tasks' resources, plus the executor's if the executor is new.
func (x *acceptance) borrowIfNeeded(l *launching, e *mesos.ExecutorInfo, total resource.Resources, tasks ...*mesos.TaskInfo) error {
	id := e.GetExecutorId().GetValue()
	var running *Executor
	if e != nil && l.executor == nil {
		running = x.m.executors.get(executorKey(x.f.ID, x.agent.ID, id))
	}
	switch {
	case x.fitsOrdinary(total) && (running == nil || !running.borrows):
		return nil
	case running != nil && !running.borrows:
		return mesosErrorf("Task needs borrowed resources, but its executor '%s' doesn't borrow: use another ExecutorID", id)
	case e != nil && x.m.overdueNotice(x.m.loans.get(loanKey(x.agent.ID, x.f.ID, executorPrefix+id))) != nil:
		return mesosErrorf("The borrowed resources of executor '%s' are being taken back: use another ExecutorID", id)
	case x.f.Borrowing != allocator.BorrowingUnaware && slices.ContainsFunc(tasks, isUninterruptible):
		return mesosErrorf("Only tasks with the label %s=true can use borrowed resources, or an executor that borrows", lending.PreemptibleLabel)
	}
	l.borrowing = borrowing
	for _, t := range tasks {
		t.Labels = withMark(t.GetLabels())
	}
	if l.executor != nil {
		e.Labels = withMark(e.GetLabels())
		l.executor.Encoded, l.executor.borrows = encodeExecutor(e), true
	}
	return nil
}

func isUninterruptible(t *mesos.TaskInfo) bool {
	value, _ := labelValue(t.GetLabels(), lending.PreemptibleLabel)
	return value != "true"
}

// borrow records a launch as a loan. The launch uses up borrowed resources first, to leave the ordinary resources for later tasks.
func (x *acceptance) borrow(l *launching, total resource.Resources) {
	share := loanShare{tasks: len(l.tasks), resources: total}
	if l.executor != nil {
		share.executors = 1
	}
	x.borrowedLeft = x.borrowedLeft.Minus(total)
	x.m.lend(x.agent.ID, x.f.ID, l.tasks[0].loanName(), x.m.now.Wall, share)
}

// settleBorrowed tells the allocator that borrowed offers are no longer outstanding. r may be empty.
func (m *Master) settleBorrowed(framework, agent string, r resource.Resources) {
	if !r.IsEmpty() {
		m.updateAllocator(allocator.OfferSettled{Framework: framework, Agent: agent, Resources: r})
	}
}
