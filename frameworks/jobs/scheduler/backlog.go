package scheduler

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
)

const (
	// fullBacklog is how many waiting calls make a backlog full.
	fullBacklog = 1000
	// backlogRecheck is the longest time between steps while the backlog is full. No event says that it has room again.
	backlogRecheck = 100 * time.Millisecond
	// taskSize and portSize estimate the size of a task's message in bytes, not counting its copy of the job.
	taskSize, portSize = 2 << 10, 640
)

// backlog tracks the calls that wait for the master. A team can make them wait forever, by using up its principal's memory on the
// master. It still gets offers and takes requests then, so the calls could fill the scheduler's memory.
type backlog struct {
	calls int
	// tasks has the size of each task in the calls, oldest first, and size is their sum.
	tasks []int
	size  int
}

func (b *backlog) add(l placement.Launch) {
	size := l.Size + taskSize + portSize*len(l.Instance.Ports)
	b.tasks, b.size = append(b.tasks, size), b.size+size
}

// update notes how many calls and tasks are still waiting, and returns the size of those tasks.
func (b *backlog) update(calls, tasks int) int {
	for b.calls = calls; len(b.tasks) > tasks; b.tasks = b.tasks[1:] {
		b.size -= b.tasks[0]
	}
	return b.size
}

func (b *backlog) full() bool { return b.calls >= fullBacklog }
