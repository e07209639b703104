package agent

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// executor is an executor with its tasks and its container. A command task has an executor to itself, with the task's
// id but without a process: the task's command is what runs in the container.
type executor struct {
	*described // nil for a command task's

	framework *framework
	key       string // a command task's id, or see newExecutorKey
	id        string
	name      string
	role      string // the role that its resources are allocated to
	labels    *mesos.Labels
	container *container // nil if its task was refused
	tasks     []*task    // in the order of their launch, until they're forgotten
	completed []*Task    // the others, for readers
	forgotten []*Task    // tasks completed since the last recordTasks, including those that didn't fit in completed

	dirty     bool // it has changed since the last publish
	announced bool // it has had a container, so subscribers must be told about its tasks; see hide
	counted   bool // it's in the counts of executors, as countedAs
	countedAs ExecutorState
}

// addCommandExecutor adds the executor that stands for a command task.
func (f *framework) addCommandExecutor(ti *mesos.TaskInfo, role string) *executor {
	e := &executor{
		framework: f, id: ti.GetTaskId().GetValue(), name: commandExecutorName(ti), role: role, labels: ti.GetLabels(),
	}
	e.key = e.id
	f.executors[e.key] = e
	return e
}

// shutdownExecutor ends an executor and its tasks at its framework's request.
func (a *Agent) shutdownExecutor(m *linkv1.ShutdownExecutor) {
	f := a.frameworks[m.GetFrameworkId()]
	if f == nil {
		return
	}
	if e := f.current[m.GetExecutorId()]; e != nil {
		if e.stop == 0 { // a repeat would visit all tasks, and change nothing
			a.shutDown(e)
		}
	} else if t := f.tasks[m.GetExecutorId()]; t != nil && t.group == nil {
		a.endTask(t, kill{cause: causeShutdown}, a.cfg.ShutdownGrace)
	}
}

// recordExecutor writes an executor to the run store together with its container, and its framework if it isn't there yet.
func (a *Agent) recordExecutor(e *executor) {
	f := e.framework
	if !f.recorded {
		a.recordFramework(f)
	}
	var written record.Executor
	if e.described != nil {
		written = record.Executor{
			Info: e.info, Agent: a.agentID, User: e.user, Role: e.role, TokenKey: e.tokenKey, Stop: uint64(e.stop), Stage: uint64(e.stage),
			GPUs: uint64(e.gpus), Status: uint64(e.status + 1), //nolint:gosec // neither is negative
			Used: uint64(flag(e.used)), Evicted: e.evicted, Proof: e.proof, Trust: uint64(e.choice.Trust),
		}
	}
	if c := e.container; c != nil && c.phase != phaseAuthorizing {
		written.Container = c.id
		a.write(record.ContainerKey(c.id), c.record().Encode())
	}
	a.write(record.ExecutorKey(f.id, e.key), written.Encode())
}

// retire removes an executor that has ended and has no tasks left. Its sandbox is kept for a while.
func (a *Agent) retire(e *executor) {
	delete(e.framework.executors, e.key)
	a.write(record.ExecutorKey(e.framework.id, e.key), nil)
	if e.container != nil {
		delete(a.containers, e.container.id)
		a.keepSandbox(e.container.record())
	}
	a.completeExecutor(e)
}

// state returns the executor's state for readers. The executor must have a container.
func (e *executor) state() ExecutorState {
	switch c := e.container; {
	case c.phase == phaseOver:
		return ExecutorTerminated
	case c.phase == phaseEnded || c.stopped():
		return ExecutorTerminating
	case c.phase == phaseRunning && (e.described == nil || !e.custom || e.subscribed):
		return ExecutorRunning
	}
	return ExecutorRegistering
}

// snapshot returns the executor as readers see it. The executor must have a container.
func (e *executor) snapshot() *Executor {
	c := e.container
	out := &Executor{
		ID: e.id, Framework: e.framework.id, Name: e.name, Source: e.id, Container: c.id, Directory: c.directory,
		Role: e.role, Resources: commandExecutorResources(e.role), CommandTask: true, Labels: e.labels, State: e.state(),
		Pid: c.pid, Completed: slices.Clip(e.completed), Principal: e.framework.principal, User: c.user(), Choice: c.choice(),
	}
	if e.described != nil {
		out.Info, out.Source, out.ownSize, out.Resources, out.CommandTask, out.tokenKey = e.info, e.source, e.size, e.resources, false, e.tokenKey
	}
	for _, t := range e.tasks {
		switch {
		case terminal(t.state):
			out.Terminated = append(out.Terminated, t.snapshot())
		case !t.delivered() && (t.own == nil || t.own.phase < phaseRunning):
			out.Queued = append(out.Queued, t.snapshot())
		default:
			out.Tasks = append(out.Tasks, t.snapshot())
		}
	}
	return out
}
