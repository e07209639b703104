package agent

import (
	"hash/crc32"
	"iter"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// ownerHash lets readers find an executor's sandboxes without reading all records. Two executors can have the same hash.
func ownerHash(framework, id string) uint32 { return crc32.ChecksumIEEE([]byte(framework + "/" + id)) }

// kept reads the records of an executor's ended containers from disk, newest first. The wanted function filters them by container ID.
func (s *State) kept(framework, executor string, wanted func(id string) bool) iter.Seq[record.Container] {
	owner := ownerHash(framework, executor)
	return func(yield func(record.Container) bool) {
		for _, principal := range slices.Backward(sortedKeys(s.sandboxes)) { // visit principal "" last, because it has the oldest records
			for _, box := range slices.Backward(s.sandboxes[principal]) {
				id := strings.TrimPrefix(box.key, record.ContainerKey(""))
				if box.owner != owner || !wanted(id) {
					continue
				}
				read, _ := record.Read(map[string][]byte{box.key: s.readRecord(box.key)}) // a record that was just deleted is skipped below
				if c, found := read.Containers[id]; found && c.Framework == framework && c.Executor == executor && !yield(c) {
					return
				}
			}
		}
	}
}

// KeptExecutors yields an executor's ended runs whose sandboxes still exist, newest first. Unlike completed executors,
// these runs survive an agent restart. Only the sandbox and the fields that policies need are set.
func (s *State) KeptExecutors(framework, executor string) iter.Seq2[*Framework, *Executor] {
	return func(yield func(*Framework, *Executor) bool) {
		for c := range s.kept(framework, executor, func(id string) bool { return !strings.Contains(id, ".") }) {
			labels, err := decode[mesos.Labels]("labels of executor", c.Executor, c.Labels)
			if err != nil || len(c.FrameworkInfo) == 0 { // without these fields, policies can't decide who may read the sandbox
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
	for c := range s.kept(x.Framework, x.ID, func(id string) bool { return strings.HasPrefix(id, x.Container+".") }) {
		tasks = append(tasks, &Task{ID: c.Task, Container: c.ID, Directory: c.Directory})
	}
	slices.Reverse(tasks)
	return tasks
}
