package agent

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// maxHistoryBytes limits the memory for the completed tasks of all frameworks.
	maxHistoryBytes = 8 << 20
	// maxRetiredExecutors limits the executors in one principal's completed frameworks. Their sandboxes outlive the history.
	maxRetiredExecutors = 500
	// removalBytes is charged for each sandbox beyond Config.MaxSandboxes, until it's removed.
	removalBytes = 8 << 10
	// containerBytes estimates the memory for a task's container, most of which is in the containerizer.
	containerBytes = 24 << 10
	// questionBytes estimates the memory for a call to the authorizer, besides the task and its caller.
	questionBytes = 8 << 10
	// watchBytes is added for each isolator after the first. The agent watches the container through each one, with a stream and two goroutines.
	watchBytes = 10 << 10
)

// overhead estimates the memory that a task takes besides its description and updates. An ended task has no container.
func (a *Agent) overhead(t *task) int {
	if t.ofCustomExecutor() || terminal(t.state) {
		return 0
	}
	return containerBytes + a.watchSize()
}

// watchSize estimates the memory that further isolators add to a container.
func (a *Agent) watchSize() int { return watchBytes * max(a.cfg.Isolators-1, 0) }

// sizeOf estimates the memory that a task's description takes. The agent keeps it encoded, and much of it decoded as well.
func sizeOf(info []byte) int {
	const perPart = 160
	parts, _ := protofield.Check(info, (*mesos.TaskInfo)(nil).ProtoReflect().Descriptor()) // the master has checked it
	return 2*len(info) + perPart*parts + liveStatuses*repeatedSize(info)
}

// liveStatuses is how many statuses the agent keeps for a command that hasn't ended: TASK_STARTING, TASK_RUNNING, the latest one about its
// checks, and TASK_KILLING.
const liveStatuses = 4

// repeatedSize returns how many bytes of a task's description each of its statuses can repeat: its own networks, or its executor's.
func repeatedSize(info []byte) int {
	const container, executor, executorContainer = 9, 5, 11 // field numbers
	return max(networksSize(protofield.Find(info, container)), networksSize(protofield.Find(info, executor, executorContainer)))
}

// networksSize returns the size of the network_infos in an encoded ContainerInfo.
func networksSize(container []byte) (size int) {
	const networkInfos = 7 // field number
	for f := protofield.Scan(container); f.Next(); {
		if f.Number == networkInfos {
			size += len(f.Value)
		}
	}
	return size
}

// charge adds to the memory that a framework's principal uses, or subtracts from it.
func (a *Agent) charge(f *framework, bytes int) { a.quota.Charge(f.principal, bytes) }

// chargeFirstTask keeps charging for a forgotten task if its executor's launch still has the task's labels and secrets. The tenant's own
// server can keep that launch waiting.
func (a *Agent) chargeFirstTask(t *task) {
	if e := t.executor; t.first && e.starting() {
		e.inherited = t.size
		a.charge(e.framework, e.inherited)
	}
}

// refundFirstTask undoes chargeFirstTask once the launch is over.
func (a *Agent) refundFirstTask(e *executor) {
	if e.inherited > 0 && !e.starting() {
		a.charge(e.framework, -e.inherited)
		e.inherited = 0
	}
}

// lacks returns why the agent has no room for what a framework has added and for more bytes, or "" if it has.
func (a *Agent) lacks(f *framework, more int) string {
	room := a.quota.room(f.principal) - more
	switch excess := a.excessSandboxes(f.principal); {
	case a.unfit.Reason != "":
		return a.unfit.Reason
	case room >= 0:
		return ""
	case room+excess*removalBytes >= 0:
		return fmt.Sprintf("%d sandboxes of this principal wait to be deleted; try again later", excess)
	}
	return a.overLimit()
}

// lacksToLaunch is like lacks, but a launch also needs the framework's current description.
func (a *Agent) lacksToLaunch(f *framework, more int) string {
	if lacking := a.lacks(f, more); lacking != "" || !f.outdated {
		return lacking
	}
	return a.overLimit()
}

// overLimit tells a tenant that it has used up its memory, and what to do.
func (a *Agent) overLimit() string {
	return fmt.Sprintf("this principal's tasks and containers would take more than %d MiB of the agent's memory. "+
		"Ended containers count until they're cleaned up. Use other agents, or pass large data by URI "+
		"(an operator can raise the agent's max_principal_memory)", a.quota.limit>>20)
}

// size returns the memory that a completed executor takes.
func (e *Executor) size() (size int) {
	size = e.ownSize
	for _, t := range e.Completed {
		size += t.size
	}
	return size
}

// trimHistory forgets completed tasks until the rest fits into maxHistoryBytes. The principal with the largest history loses
// first, so that nobody can push out the tasks of others. It loses the oldest tasks of its framework with the largest history.
func (a *Agent) trimHistory() {
	for v := &a.view; v.history > maxHistoryBytes; {
		var live *framework
		principal, most, ended := a.largestHistory(), 0, -1
		for _, f := range a.frameworks {
			if f.principal == principal && (f.view.history > most || live != nil && f.view.history == most && f.id < live.id) {
				live, most = f, f.view.history
			}
		}
		for i, f := range v.completed {
			if f.Principal == principal && f.history > most {
				ended, most = i, f.history
			}
		}
		if ended >= 0 {
			v.dropFramework(ended)
		} else {
			v.dropExecutor(live)
		}
	}
}

// largestHistory returns the principal whose completed tasks and frameworks take the most memory.
func (a *Agent) largestHistory() (principal string) {
	sizes, most := map[string]int{}, 0
	for _, f := range a.frameworks {
		sizes[f.principal] += f.view.history
	}
	for _, f := range a.view.completed {
		sizes[f.Principal] += f.history
	}
	for p, size := range sizes {
		if size > most || size == most && p < principal {
			principal, most = p, size
		}
	}
	return principal
}

// trimFrameworks forgets a completed framework if there are too many: the oldest of the principal that has the most.
func (v *view) trimFrameworks() {
	if len(v.completed) <= maxCompletedFrameworks {
		return
	}
	counts := map[string]int{}
	for _, f := range v.completed {
		counts[f.Principal]++
	}
	oldest := slices.MaxFunc(v.completed, func(a, b *Framework) int { return counts[a.Principal] - counts[b.Principal] })
	v.dropFramework(slices.Index(v.completed, oldest))
}

// dropExecutor forgets a framework's oldest completed executor. Readers may hold the old slice, so it's copied.
func (v *view) dropExecutor(f *framework) {
	size := f.view.completed[0].size()
	f.view.completed = slices.Clone(f.view.completed[1:])
	f.view.history -= size
	v.history -= size
	v.touchFramework(f)
}

// dropFramework forgets a completed framework.
func (v *view) dropFramework(i int) {
	v.history -= v.completed[i].history
	v.completed = slices.Concat(v.completed[:i], v.completed[i+1:])
}
