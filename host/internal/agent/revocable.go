package agent

import (
	"log/slog"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Estimated is the checked answer of the oversubscription plugin. It's empty if there was no answer.
type Estimated struct {
	// Revocable is all that the agent lends, whether tasks hold it or not.
	Revocable resource.Resources
	Preempt   []oversubscription.Preemption
}

func (Estimated) event() {}

// maxEstimated limits the resources in an EstimateRequest, in bytes. Each container repeats the reservations and volumes that it uses, so
// tenants could otherwise make the request too long to send, and nobody would be preempted.
const maxEstimated = 2 << 20

// EstimateRequest describes the agent and its running containers, without their usage. It includes those that are being killed,
// because a grace period can be long.
func (s *State) EstimateRequest() oversubscription.EstimateRequest {
	r := oversubscription.EstimateRequest{Total: s.Total.NonRevocable()}
	for e := range s.Executors() {
		if e.Pid == 0 || e.State == ExecutorTerminated {
			continue
		}
		c := oversubscription.Container{ID: e.Container, Framework: e.Framework, Executor: e.ID}
		if !e.CommandTask {
			c.Resources = e.Resources
		}
		for _, t := range slices.Concat(e.Queued, e.Tasks) {
			if sum, err := c.Resources.Add(t.Resources); err == nil {
				c.Resources = sum
			}
		}
		r.Containers = append(r.Containers, c)
	}
	for i := range r.Containers {
		if c := &r.Containers[i]; c.Resources.Size() > maxEstimated/len(r.Containers) {
			c.Resources = amountsOf(c.Resources)
		}
	}
	return r
}

// amountsOf returns only how much there is of each scalar resource, and how much of that is revocable.
func amountsOf(r resource.Resources) resource.Resources {
	var all []resource.Resource
	for x := range r.All() {
		if x.Kind == resource.KindScalar {
			all = append(all, resource.Resource{Name: x.Name, Scalar: x.Scalar, Revocable: x.Revocable})
		}
	}
	amounts, _ := resource.New(all...) // it can't fail: r has the same names and sums
	return amounts
}

// estimated changes the total first, so that the master doesn't offer again what the preempted containers leave.
func (a *Agent) estimated(e Estimated) {
	if !e.Revocable.Equal(a.revocable) {
		a.revocable = e.Revocable
		a.totalChanged()
	}
	loop.Each(a.budget, e.Preempt, a.preempt)
}

// preempt ends a container without a grace period, if it still runs and holds revocable resources.
func (a *Agent) preempt(p oversubscription.Preemption) {
	c := a.containers[p.Container]
	if c == nil || c.nested() || c.phase != phaseRunning || c.preempted() {
		return
	}
	switch t := c.task; {
	case t == nil && !c.executor.needs().resources.Revocable().IsEmpty():
		a.destroyExecutor(c.executor, stopPreempted)
	case t == nil || t.facts.resources.Revocable().IsEmpty():
		return
	case t.kill != nil:
		a.shortenKill(t, 0)
		return
	default:
		a.beginKill(t, kill{cause: causePreempted}, 0)
	}
	a.counts.preempted++
	a.log(slog.LevelInfo, "container preempted", slog.String("framework", c.executor.framework.id),
		slog.String("executor", c.executor.id), slog.String("container", c.id), slog.String("reason", p.Reason))
}

// preempted reports whether the agent has preempted the container or its parent.
func (c *container) preempted() bool {
	if c.executor.described != nil {
		return c.executor.stop == stopPreempted
	}
	return c.task.kill != nil && c.task.kill.cause == causePreempted
}

// preemption returns the last status of the tasks in a preempted container.
func (a *Agent) preemption(c *container) *mesos.TaskStatus {
	s := agentStatus(c.executor.framework.lost(mesos.TaskState_TASK_GONE), mesos.TaskStatus_REASON_CONTAINER_PREEMPTED,
		"Container preempted: the agent needs its revocable resources back")
	s.ContainerStatus = a.containerStatus(c)
	return s
}
