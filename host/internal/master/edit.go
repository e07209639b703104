package master

import "github.com/mezzo-cluster/mezzo/sdk/resource"

// taskRef identifies a task.
type taskRef struct{ framework, task string }

// editFramework returns a framework that the caller may modify, or nil.
func (m *Master) editFramework(id string) *Framework { return m.frameworks.edit(id) }

// editAgent returns an agent that the caller may modify, or nil.
func (m *Master) editAgent(id string) *Agent { return m.agents.edit(id) }

// editTask returns a task that the caller may modify, or nil if it is completed, unreachable or unknown.
func (m *Master) editTask(ref taskRef) *Task { return m.tasks.edit(taskKey(ref.framework, ref.task)) }

// intern returns a copy of r that recent tasks already use, if there is one. Most tasks of a framework need the
// same resources, so they can share the memory.
func (m *Master) intern(r resource.Resources) resource.Resources {
	for i := range m.interned {
		if m.interned[i].Equal(r) && r.PersistentVolumes().IsEmpty() { // equal volumes can have other paths and modes
			return m.interned[i]
		}
	}
	m.interned[m.nextIntern] = r
	m.nextIntern = (m.nextIntern + 1) % len(m.interned)
	return r
}
