package census

import (
	"hash/crc32"
	"slices"
)

// Layout says which active tasks are on which agent. It is split into shards, so that readers can skip those that haven't
// changed.
type Layout [512]Shard

// Shard has some of the agents, and their active tasks, by agent ID.
type Shard struct {
	// Version grows with each change, except those of offers.
	Version uint64
	Agents  map[string]*Agent
	Tasks   map[string][]*Task
}

// Of returns the shard of an agent.
func (l *Layout) Of(agent string) *Shard { return &l[crc32.ChecksumIEEE([]byte(agent))%uint32(len(l))] }

func (l *Layout) agents(yield func(*Agent) bool) {
	for i := range l {
		for _, a := range l[i].Agents {
			if !yield(a) {
				return
			}
		}
	}
}

// setAgent replaces an agent, or removes it if a is nil. It returns the old one, or nil.
func (l *Layout) setAgent(id string, a *Agent) *Agent {
	s := l.Of(id)
	old := s.Agents[id]
	if !alike(old, a) || old.Used != a.Used {
		s.Version++
	}
	switch {
	case a == nil:
		delete(s.Agents, id)
	case s.Agents == nil:
		s.Agents = map[string]*Agent{id: a}
	default:
		s.Agents[id] = a
	}
	return old
}

// addTask adds a task if it is active, or removes it if times is -1.
func (l *Layout) addTask(t *Task, times int) {
	if !t.Active() {
		return
	}
	s := l.Of(t.Agent)
	s.Version++
	switch tasks := s.Tasks[t.Agent]; {
	case s.Tasks == nil:
		s.Tasks = map[string][]*Task{t.Agent: {t}}
	case times > 0:
		s.Tasks[t.Agent] = append(tasks, t)
	case len(tasks) == 1:
		delete(s.Tasks, t.Agent)
	default:
		i := slices.Index(tasks, t)
		if tasks = slices.Delete(tasks, i, i+1); len(tasks) < cap(tasks)/4 {
			tasks = slices.Clone(tasks) // otherwise, one task per agent could keep a slice with room for thousands
		}
		s.Tasks[t.Agent] = tasks
	}
}
