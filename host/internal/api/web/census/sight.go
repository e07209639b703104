package census

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// Sight is what viewers with the same permissions may see. Its fields and its other methods may be used only within Read,
// and nothing may be modified.
type Sight struct {
	// Census has the whole state, including what the viewers may not see.
	*Census
	Layout Layout
	// Tasks sums up all tasks, and TasksOf those of each framework.
	Tasks   Tally
	TasksOf map[string]Tally
	// Usage sums up the resources of all agents, and UsageOf those of each role.
	Usage   Usage
	UsageOf map[string]Usage
	// Agents counts the agents by Status, and Attributes by the names of their attributes.
	Agents, Attributes map[string]int

	wanted   time.Time // guarded by the Index
	upToDate time.Time // guarded by the Index
	sub      *feed.Subscription[Census, change]
	updating atomic.Bool // see keepUp

	mu         sync.Mutex
	may        *permissions
	filled     bool
	tasks      map[*Task]struct{}
	taskLists  lists[*Task]
	agentLists lists[*Agent]
}

func newSight(p *permissions, sub *feed.Subscription[Census, change]) *Sight {
	return &Sight{
		may: p, sub: sub, upToDate: time.Now(),
		tasks: map[*Task]struct{}{}, Tasks: Tally{ByStatus: map[string]int{}}, TasksOf: map[string]Tally{},
		UsageOf: map[string]Usage{}, Agents: map[string]int{}, Attributes: map[string]int{},
	}
}

// Read brings the Sight up to date and calls read. Readers take turns. After an error, what was read is incomplete: ask the
// Index for another Sight.
func (s *Sight) Read(ctx context.Context, read func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, changes, err := s.sub.Take(feed.All)
	if err != nil {
		return cmp.Or(s.may.err(), err)
	}
	defer func() { s.Census = nil }() // there may be no next reader, and the state would stay in memory
	if s.Census = c; !s.filled {
		s.filled = true
		s.fill(ctx)
	} else if len(changes) > 0 {
		s.apply(ctx, changes)
	}
	read()
	if s.may.err() != nil {
		s.sub.Close()
	}
	return s.may.err()
}

// Changes wait for a Sight's next reader until they have maxLag bytes, but not for longer than maxWait. The time limit is needed because sizes
// are estimates: the size of an agent leaves out its usage and offers, which can be hundreds of kilobytes.
const (
	maxLag  = 4 << 20
	maxWait = time.Second
)

// keepUp updates the Sight in the background if it lags. A page can keep its Sight without ever reading it, and the changes that wait
// keep old tasks and frameworks in memory. The caller holds the Index's lock.
func (s *Sight) keepUp(ctx context.Context) {
	bytes, changes := s.sub.Behind()
	if changes == 0 {
		s.upToDate = time.Now()
	}
	if (bytes > maxLag || time.Since(s.upToDate) > maxWait) && s.updating.CompareAndSwap(false, true) {
		s.upToDate = time.Now()
		go func() {
			defer s.updating.Store(false)
			_ = s.Read(ctx, func() {}) // the next reader gets the error, too
		}()
	}
}

// Behind reports whether the Sight has missed changes, so that Read would fail. It may be called at any time.
func (s *Sight) Behind() bool { return errors.Is(context.Cause(s.sub.Context()), feed.ErrSlow) }

func (s *Sight) fill(ctx context.Context) {
	for a := range all(s.Census.agents) {
		s.setAgent(a.ID, s.may.agent(ctx, a))
	}
	for t := range s.may.selectTasks(ctx, s.State, all(s.Census.tasks)) {
		s.addTask(t, 1)
	}
}

func (s *Sight) apply(ctx context.Context, changes []change) {
	added := map[*Task]struct{}{}
	for _, c := range changes {
		if a := cmp.Or(c.agent, c.oldAgent); a != nil {
			s.setAgent(a.ID, s.may.agent(ctx, c.agent))
		}
		if _, seen := s.tasks[c.oldTask]; seen {
			s.addTask(c.oldTask, -1)
		}
		delete(added, c.oldTask)
		if c.task != nil {
			added[c.task] = struct{}{}
		}
	}
	for t := range s.may.selectTasks(ctx, s.State, maps.Keys(added)) {
		s.addTask(t, 1)
	}
}

// addTask adds a task, or removes it if times is -1.
func (s *Sight) addTask(t *Task, times int) {
	if times > 0 {
		s.tasks[t] = struct{}{}
	} else {
		delete(s.tasks, t)
	}
	s.Tasks.add(t, times)
	s.Layout.addTask(t, times)
	s.taskLists.add(t, times)
	tally := s.TasksOf[t.Framework]
	tally.add(t, times)
	if s.TasksOf[t.Framework] = tally; len(tally.ByStatus) == 0 {
		delete(s.TasksOf, t.Framework)
	}
}

func (s *Sight) setAgent(id string, a *Agent) {
	s.addAgent(s.Layout.setAgent(id, a), -1)
	s.addAgent(a, 1)
}

func (s *Sight) addAgent(a *Agent, times int) {
	if a == nil {
		return
	}
	count(s.Agents, a.Status, times)
	for name := range a.Attributes {
		count(s.Attributes, name, times)
	}
	s.Usage.Add(a.Usage, times)
	s.agentLists.add(a, times)
	for role, has := range a.Roles {
		sum := s.UsageOf[role]
		sum.Add(has, times)
		if s.UsageOf[role] = sum; sum == (Usage{}) {
			delete(s.UsageOf, role)
		}
	}
}

// Task returns the latest visible task with an ID, or nil.
func (s *Sight) Task(framework, id string) (found *Task) {
	key := &master.Task{Framework: framework, ID: id}
	s.Census.tasks.DescendRange(&Task{Task: key, Serial: math.MaxUint64}, &Task{Task: key}, func(t *Task) bool {
		if _, seen := s.tasks[t]; seen {
			found = t
		}
		return found == nil
	})
	return found
}

// Frameworks yields the visible frameworks of a list.
func (s *Sight) Frameworks(ctx context.Context, list iter.Seq[*master.Framework]) iter.Seq[*master.Framework] {
	return s.may.selectFrameworks(ctx, list)
}

// SeesRole reports whether a role is visible.
func (s *Sight) SeesRole(ctx context.Context, name string) bool { return s.may.role(ctx, name) }

// ListTasks returns the tasks that match, sorted. The list stays up to date until ctx ends. It visits all tasks once.
func (s *Sight) ListTasks(ctx context.Context, match func(*Task) bool, compare func(a, b *Task) int) *List[*Task] {
	return s.taskLists.open(ctx, &s.mu, maps.Keys(s.tasks), match, func(a, b *Task) bool {
		return cmp.Or(compare(a, b), cmp.Compare(b.Serial, a.Serial)) < 0
	})
}

// ListAgents is like ListTasks.
func (s *Sight) ListAgents(ctx context.Context, match func(*Agent) bool, compare func(a, b *Agent) int) *List[*Agent] {
	return s.agentLists.open(ctx, &s.mu, s.Layout.agents, match, func(a, b *Agent) bool {
		return cmp.Or(compare(a, b), cmp.Compare(a.ID, b.ID)) < 0
	})
}
