package agent

import (
	"maps"
	"slices"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// How many completed frameworks and executors readers can see, as in Mesos.
const (
	maxCompletedFrameworks = 50
	maxCompletedExecutors  = 150
)

// view builds what readers see. Its objects are immutable: publish replaces those that have changed.
type view struct {
	state      *State        // nil if there has been a step since the last publish
	fixed      State         // the fields that never change
	maxAge     time.Duration // of sandboxes
	frameworks *iradix.Tree[*Framework]
	completed  []*Framework
	history    int         // the memory that completed tasks and frameworks take
	refused    [][2]string // the last completed tasks without a container, by framework and id; readers don't see them
	operations *iradix.Tree[*record.Operation]

	recording bool
	changes   []Change // for the next call of Changes

	dirtyExecutors  []*executor
	dirtyFrameworks []*framework
}

// frameworkView is the part of a framework's view that changes.
type frameworkView struct {
	executors *iradix.Tree[*Executor]
	completed []*Executor
	history   int        // the memory that they take
	recorded  *Framework // as in its last Change
	dirty     bool
}

func (v *view) init(cfg Config, started time.Time) {
	v.fixed = State{
		Instance: cfg.Instance, Version: cfg.Version, Address: cfg.Address, Capabilities: cfg.Capabilities,
		TaskUser: cfg.TaskUser, Started: started, readRecord: cfg.ReadRecord, maxSandboxes: cfg.MaxSandboxes,
	}
	v.maxAge = cfg.GCDelay
	v.frameworks = iradix.New[*Framework]()
	v.operations = iradix.New[*record.Operation]()
}

// touch makes publish update what readers see of an executor and its tasks.
func (a *Agent) touch(e *executor) {
	if !e.dirty {
		e.dirty = true
		a.view.dirtyExecutors = append(a.view.dirtyExecutors, e)
	}
}

func (v *view) addFramework(f *framework) {
	f.view.executors = iradix.New[*Executor]()
	v.touchFramework(f)
}

func (v *view) touchFramework(f *framework) {
	if !f.view.dirty {
		f.view.dirty = true
		v.dirtyFrameworks = append(v.dirtyFrameworks, f)
	}
}

// completeExecutor moves an executor to the completed ones. If it never had a container, readers no longer see it.
func (a *Agent) completeExecutor(e *executor) {
	if e.container == nil {
		a.hide(e)
		for _, t := range e.completed {
			kept := a.view.refused[max(0, len(a.view.refused)+1-maxCompletedExecutors):]
			a.view.refused = slices.Concat(kept, [][2]string{{e.framework.id, t.ID}})
		}
		return
	}
	f := e.framework
	seen := e.snapshot()
	a.view.recordTasks(e, seen)
	f.view.executors, _, _ = f.view.executors.Delete([]byte(e.key))
	a.countExecutor(e, seen.State)
	if len(f.view.completed) == maxCompletedExecutors {
		a.view.dropExecutor(f)
	}
	f.view.completed = append(f.view.completed, seen) // readers' slices end before it
	f.view.history += seen.size()
	a.view.history += seen.size()
	a.view.touchFramework(f)
}

func (v *view) completeFramework(f *framework) {
	v.record(Change{Framework: v.recordFramework(f), Removed: true})
	v.frameworks, _, _ = v.frameworks.Delete([]byte(f.id))
	seen := f.snapshot()
	seen.history = f.view.history + len(f.info)
	v.history += len(f.info)
	v.completed = append(v.completed, seen)
	executors := 0
	for i, done := range slices.Backward(v.completed) {
		if done.Principal == f.principal {
			executors += len(done.Completed)
			if executors > maxRetiredExecutors {
				v.dropFramework(i)
			}
		}
	}
	v.trimFrameworks()
}

// completedTask reports whether a task is one of the completed ones that the agent remembers.
// That includes those that aren't published yet.
func (a *Agent) completedTask(framework, task string) bool {
	among := func(all []*Task) bool { return slices.ContainsFunc(all, func(t *Task) bool { return t.ID == task }) }
	ran := func(e *Executor) bool { return among(e.Completed) }
	if f := a.frameworks[framework]; f != nil {
		for _, e := range f.executors {
			if among(e.completed) {
				return true
			}
		}
		if slices.ContainsFunc(f.view.completed, ran) {
			return true
		}
	}
	return slices.Contains(a.view.refused, [2]string{framework, task}) ||
		slices.ContainsFunc(a.view.completed, func(f *Framework) bool { return f.ID == framework && slices.ContainsFunc(f.Completed, ran) })
}

// publish lets readers see the state after the last step.
func (a *Agent) publish() {
	a.recount()
	a.trimHistory()
	v := &a.view
	for _, e := range v.dirtyExecutors {
		e.dirty = false
		a.show(e)
	}
	for _, f := range v.dirtyFrameworks {
		f.view.dirty = false
		if a.frameworks[f.id] == f {
			v.recordFramework(f)
			v.frameworks, _, _ = v.frameworks.Insert([]byte(f.id), f.snapshot())
		}
	}
	v.dirtyExecutors, v.dirtyFrameworks = nil, nil
	s := v.fixed
	s.GCDelay = v.maxAge
	s.AgentID, s.Info, s.Epoch, s.Used = a.agentID, a.info, a.epoch, a.used
	s.Total, s.Providers, s.ProviderBacklog = a.total, a.providers.subscribed, len(a.providers.events)
	s.Reserved = a.reserved
	s.Master, s.Registered = a.link.master, a.link.registered
	s.WithoutMaster, s.Drain = a.withoutMaster, a.drain
	s.Lacking, s.RefusalCause = a.unfit.Reason, a.unfit.Cause
	s.ShuttingDown = a.exit != nil
	s.frameworks, s.completed = v.frameworks, slices.Clip(v.completed)
	s.counts, s.operations, s.sandboxes = a.counts, v.operations, maps.Clone(a.sandboxes)
	v.state = &s
}

// show updates an executor in the view of its framework.
func (a *Agent) show(e *executor) {
	f := e.framework
	switch {
	case f.executors[e.key] != e: // completeExecutor has done it
	case e.container == nil:
		a.hide(e)
	default:
		seen := e.snapshot()
		a.view.recordTasks(e, seen)
		a.countExecutor(e, seen.State)
		f.view.executors, _, _ = f.view.executors.Insert([]byte(e.key), seen)
		a.view.touchFramework(f)
	}
}

// hide removes an executor whose tasks were refused. If the tasks had been waiting for the authorizer, subscribers are told that they ended, and
// readers may have seen the executor.
func (a *Agent) hide(e *executor) {
	if e.announced {
		if slices.ContainsFunc(e.tasks, func(t *task) bool { return !terminal(t.state) }) {
			return // they end in the next steps
		}
		a.view.recordRefusal(e)
	}
	e.announced, e.forgotten = false, nil
	if !e.counted {
		return
	}
	e.counted = false
	a.counts.executors[e.countedAs]--
	e.framework.view.executors, _, _ = e.framework.view.executors.Delete([]byte(e.key))
	a.view.touchFramework(e.framework)
}

// countExecutor updates the counts of executors. Ended ones are counted in total.
func (a *Agent) countExecutor(e *executor, s ExecutorState) {
	if e.counted && e.countedAs == s {
		return
	}
	if e.counted {
		a.counts.executors[e.countedAs]--
	}
	a.counts.executors[s]++
	e.counted, e.countedAs = true, s
}

func (f *framework) snapshot() *Framework {
	return &Framework{ID: f.id, Principal: f.principal, Info: f.info, Completed: slices.Clip(f.view.completed), executors: f.view.executors}
}

func (t *task) snapshot() *Task {
	out := &Task{
		ID: t.id, Framework: t.framework().id, Name: t.facts.name, Info: t.info, size: t.size, User: t.user, Choice: t.choice,
		State: t.state, Statuses: t.stream.statuses, Resources: t.facts.resources,
		StatusUpdateState: t.stream.sentState, StatusUpdateUUID: t.stream.sentUUID,
	}
	if t.group != nil {
		out.Executor = t.executor.id
		if t.own != nil {
			out.Container, out.Directory = t.own.id, t.own.directory
		}
	}
	return out
}
