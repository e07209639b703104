package core

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The agent starts an instance's init steps one by one, and then the main task with its sidecars. The instance takes its status
// from the main task. But it ends only after all of its tasks have ended, because its ports and volumes are in use until then.

// initRunning is the suffix of an instance's message while an init step runs.
const initRunning = " is running"

// updateMember applies the status of member n (an init step, the main task or a sidecar) to its instance.
func (c *Core) updateMember(i *job.Instance, n int, s *mesos.TaskStatus) {
	task, member := c.cache.Jobs[i.Job].TaskOf(i), i.Containers[n]
	main := task.InitSteps()
	switch {
	case !member.Phase.Active() && (n == main || member.Phase != job.Succeeded):
		noteEnd(i, n, main, messageOf(&task.Members()[n].Task, s), s)
		if i.Phase != job.Killing {
			c.cache.Kill(i)
		}
	case n == main:
		if member.Phase == job.Running {
			c.cache.NoteStarted(i)
		}
		whole := proto.CloneOf(s)
		whole.TaskId = &mesos.TaskID{Value: &i.ID}
		c.Update(whole)
	case n < main && member.Phase == job.Running && i.Phase == job.Starting:
		i.Message = describeMember(i, n, main) + initRunning
	case n < main && member.Phase == job.Succeeded && i.Message == describeMember(i, n, main)+initRunning:
		i.Message = ""
	}
	switch {
	case !i.Phase.Active():
	case len(i.TaskIDs()) == 0:
		c.endMembers(i, main, s)
	default:
		c.cache.Meet(i, job.Sidecars, sidecarsAreReady(i, task))
	}
}

func describeMember(i *job.Instance, n, main int) string {
	switch {
	case n < main:
		return "init step " + i.Containers[n].Name
	case n > main:
		return "sidecar " + i.Containers[n].Name
	}
	return "task " + i.Containers[n].Name
}

// noteEnd sets the instance's message to the reason why task n ended. When one task fails, the agent kills the others, and the
// statuses can arrive in any order. So while the instance is being killed, only the task that caused the failure may set the message.
func noteEnd(i *job.Instance, n, main int, message string, s *mesos.TaskStatus) {
	isCause := s.GetState() != mesos.TaskState_TASK_KILLED || s.Healthy != nil && !s.GetHealthy()
	if i.Dismissed || i.Phase == job.Killing && (!isCause || outcome(i, main) != n) {
		return
	}
	i.Message = job.Shorten(describeMember(i, n, main) + ": " + cmp.Or(message, s.GetState().String()))
}

// outcome returns the index in i.Containers of the task that decides the instance's result.
func outcome(i *job.Instance, main int) int {
	if i.Containers[main].Phase == job.Succeeded {
		return main
	}
	killed := mesos.TaskState_TASK_KILLED.String()
	for _, decides := range []func(job.ContainerState) bool{
		func(s job.ContainerState) bool {
			return s.Phase == job.Failed && (s.TaskState != killed || s.Healthy != nil && !*s.Healthy)
		},
		func(s job.ContainerState) bool { return s.Phase == job.Lost },
	} {
		if n := slices.IndexFunc(i.Containers, decides); n >= 0 {
			return n
		}
	}
	return main
}

// endMembers ends an instance once all of its tasks have ended. The given status is from the task that ended last.
func (c *Core) endMembers(i *job.Instance, main int, last *mesos.TaskStatus) {
	decisive := i.Containers[outcome(i, main)]
	whole := &mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &i.ID}, State: mesos.TaskState(mesos.TaskState_value[decisive.TaskState]).Enum(), Message: new(i.Message),
	}
	if decisive.Phase == job.Lost && phaseOf(whole) != job.Lost {
		whole.Reason = mesos.TaskStatus_REASON_AGENT_DRAINING.Enum()
	} else if last.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION {
		whole.Reason = last.Reason
	}
	c.Update(whole)
}

// sidecarsAreReady reports whether every sidecar has either succeeded, or is running and healthy.
func sidecarsAreReady(i *job.Instance, main *job.Task) bool {
	for n := main.InitSteps(); n < len(main.Containers); n++ {
		s := i.Containers[n+1]
		healthy := *cmp.Or(s.Healthy, new(len(main.Containers[n].Task.Health) == 0))
		if s.Phase != job.Succeeded && (s.Phase != job.Running || !healthy) {
			return false
		}
	}
	return true
}
