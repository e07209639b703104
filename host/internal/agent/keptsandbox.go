package agent

import (
	"iter"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// keptKey returns the index key for the sandbox of an ended container, or nil if the record lacks what policies need to
// authorize access. A nested container needs only its task, because access is authorized for its executor.
func keptKey(c record.Container) []byte {
	if c.Task == "" && len(c.FrameworkInfo) == 0 {
		return nil
	}
	return []byte(c.Framework + "/" + c.Executor + "/" + c.ID)
}

// keptBelow returns the ended containers whose keys have a prefix, oldest first.
func (s *State) keptBelow(prefix string) (found []*record.Container) {
	s.kept.Root().WalkPrefix([]byte(prefix), func(_ []byte, c *record.Container) bool {
		found = append(found, c)
		return false
	})
	slices.SortStableFunc(found, func(a, b *record.Container) int { return a.Ended.Compare(b.Ended) })
	return found
}

// KeptExecutors yields an executor's ended runs whose sandboxes still exist, newest first. Unlike completed executors,
// these runs survive an agent restart. Only the sandbox and the fields that policies need are set.
func (s *State) KeptExecutors(framework, executor string) iter.Seq2[*Framework, *Executor] {
	return func(yield func(*Framework, *Executor) bool) {
		for _, c := range slices.Backward(s.keptBelow(framework + "/" + executor + "/")) {
			labels, err := decode[mesos.Labels]("labels of executor", c.Executor, c.Labels)
			if err != nil || strings.Contains(c.ID, ".") {
				continue
			}
			x := &Executor{
				ID: c.Executor, Framework: c.Framework, Principal: c.Principal, Name: c.Name, User: c.User, Labels: labels,
				Container: c.ID, Directory: c.Directory, State: ExecutorTerminated,
			}
			if !yield(&Framework{ID: c.Framework, Principal: c.Principal, Info: c.FrameworkInfo}, x) {
				return
			}
		}
	}
}

// KeptTasks returns an executor's ended tasks whose own sandboxes still exist, oldest first. Only the IDs and the sandbox are set.
func (s *State) KeptTasks(x *Executor) (tasks []*Task) {
	for _, c := range s.keptBelow(x.Framework + "/" + x.ID + "/" + x.Container + ".") {
		tasks = append(tasks, &Task{ID: c.Task, Container: c.ID, Directory: c.Directory})
	}
	return tasks
}
