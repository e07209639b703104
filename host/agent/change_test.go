package agent

import (
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// All changes of a task share its description. If each counted it, a few updates would end the event streams of everybody.
func TestDescriptionCountsOnce(t *testing.T) {
	t.Parallel()
	const long = 1 << 20
	r := newRig(t)
	r.a.Changes()
	c := r.runExecutor(with(func(ti *mesos.TaskInfo) { ti.Name = new(strings.Repeat("x", long)) }))
	for n := range 20 {
		r.report(c, n, mesos.TaskState_TASK_RUNNING, nil)
	}
	_, changes := r.a.Changes()
	size := 0
	for _, change := range changes {
		size += change.Size()
	}
	if len(changes) < 20 || size < 3*long || size > 4*long { // there are three copies
		t.Errorf("%d changes have %d bytes", len(changes), size)
	}
}
