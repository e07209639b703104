package core

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// containerSize estimates how many bytes each container adds to an instance, in the core and the store combined.
const containerSize = 320

func stage(i *job.Instance, pod *job.Task) {
	for _, m := range pod.Members() {
		if m.Lifecycle == job.Sidecar {
			i.Unmet |= job.Sidecars
		}
		i.Containers = append(i.Containers, job.ContainerState{Name: m.Name, Lifecycle: m.Lifecycle, TaskState: i.TaskState, Since: i.Since, Phase: i.Phase})
	}
}

// containerOf maps a task ID to its pod instance and container index. It returns nil if the task isn't part of a pod.
func (c *Core) containerOf(task string) (*job.Instance, int) {
	dot := strings.LastIndexByte(task, '.')
	if i := c.cache.Instances[task[:max(dot, 0)]]; i != nil && c.cache.Instances[task] == nil {
		if n := slices.IndexFunc(i.Containers, func(s job.ContainerState) bool { return s.Name == task[dot+1:] }); n >= 0 {
			return i, n
		}
	}
	return nil, 0
}

func (c *Core) updateContainer(i *job.Instance, n int, s *mesos.TaskStatus) {
	state, phase := i.Containers[n], phaseOf(s)
	if !state.Phase.Active() { // the container has already ended: this is a duplicate status, or the task came back
		if phase == job.Running {
			c.Out.Kill = append(c.Out.Kill, step.Task{ID: s.GetTaskId().GetValue(), Agent: i.Agent})
		}
		return
	}
	if state.TaskState != s.GetState().String() {
		state.TaskState, state.Phase, state.Since = s.GetState().String(), phase, c.Now
	}
	if s.Healthy != nil {
		state.Healthy = new(s.GetHealthy())
	}
	c.cache.Edit(i)
	i.Containers = slices.Clone(i.Containers) // copy the slice, because the store still refers to the old one
	i.Containers[n], i.IP = state, cmp.Or(addressOf(s), i.IP)
	c.noteHostname(i, s)
	if phase == job.Running {
		c.noteDigest(i, &c.cache.Jobs[i.Job].TaskOf(i).Members()[n].Task, s)
	}
	if phase == job.Running && i.Started.IsZero() {
		i.Started = c.Now // count the pod as started now, because this container may already write to the volumes
		c.cache.NoteStarted(i)
		c.volumes.NoteStarted(i, c.cache.Jobs[i.Job].TaskOf(i))
	}
	if c.cache.Jobs[i.Job].TaskOf(i).HasCompanions() {
		c.updateMember(i, n, s)
	} else {
		c.updatePod(i, state.Name, s)
	}
}

// updatePod applies a container's status to the instance, as if the pod were one task. If a container ends without
// succeeding, updatePod kills the other containers. The instance ends when its last container has ended.
func (c *Core) updatePod(i *job.Instance, container string, s *mesos.TaskStatus) {
	phase := phaseOf(s)
	leader := slices.MinFunc(i.Containers, func(a, b job.ContainerState) int { return precedence(a) - precedence(b) })
	whole := &mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &i.ID}, AgentId: s.AgentId, State: mesos.TaskState(mesos.TaskState_value[leader.TaskState]).Enum(),
		Reason: s.Reason, Message: &i.Message, Healthy: new(isHealthy(i, c.cache.Jobs[i.Job].TaskOf(i))),
	}
	if s.GetMessage() != "" && s.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION || !phase.Active() {
		whole.Message = new(strings.TrimSuffix(container+": "+s.GetMessage(), ": "))
	} else if s.GetHealthy() && strings.HasPrefix(i.Message, container+": "+healthFailed) {
		whole.Message = nil
	}
	if leader.Phase == job.Lost && phaseOf(whole) != job.Lost {
		whole.Reason = mesos.TaskStatus_REASON_AGENT_DRAINING.Enum()
	}
	// When a container fails, the agent kills the other containers, and the statuses can arrive in any order. Make sure
	// that the message ends up describing the container that failed.
	failed, isCause := !phase.Active() && phase != job.Succeeded, s.GetState() != mesos.TaskState_TASK_KILLED || s.Healthy != nil && !s.GetHealthy()
	if failed && !i.Dismissed && (isCause || i.Phase != job.Killing) {
		i.Message = job.Shorten(whole.GetMessage())
	}
	if c.Update(whole); failed && i.Phase.Active() {
		c.cache.Kill(i)
	}
}

// precedence ranks a container's state. The container with the lowest rank determines the instance's state.
func precedence(s job.ContainerState) int {
	n := 2 * slices.Index([]job.Phase{job.Unreachable, job.Killing, job.Starting, job.Running, job.Failed, job.Lost, job.Succeeded}, s.Phase)
	return n + step.Rank(s.TaskState == mesos.TaskState_TASK_KILLED.String()) // prefer the failure that caused the kill
}

// isHealthy reports whether a pod's containers pass their health checks. It ignores containers that have exited successfully.
func isHealthy(i *job.Instance, pod *job.Task) bool {
	for n, s := range i.Containers {
		if len(pod.Containers[n].Task.Health) > 0 && s.Phase != job.Succeeded && (s.Healthy == nil || !*s.Healthy) {
			return false
		}
	}
	return true
}
