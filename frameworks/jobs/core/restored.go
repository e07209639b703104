package core

import (
	"cmp"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Unsearched returns the IDs of the agents that may run tasks which a restored store doesn't know. Writers of volumes wait
// for these agents. The caller must pass the status of each task on such an agent to Update, and then call Searched.
func (c *Core) Unsearched() []string { return c.volumes.Records.Unsearched() }

// Searched notes that Update has seen all tasks of an agent.
func (c *Core) Searched(agent string) { c.volumes.Records.Searched(agent) }

// noteStranger tracks a task that belongs to no instance; see volume.Stranger.
func (c *Core) noteStranger(s *mesos.TaskStatus) {
	id := s.GetTaskId().GetValue()
	if job.IsHolder(id) {
		return
	}
	name := strings.ReplaceAll(id[:max(0, strings.LastIndex(id, "."))], "_", "/")
	c.volumes.NoteStranger(volume.Stranger{ID: id, Agent: s.GetAgentId().GetValue(), Job: name}, phaseOf(s))
	if e := c.cache.Jobs[name]; e != nil && e.Spec().AtMostOne {
		e.Revived = false
		c.cache.Touch(e)
	}
}

// noteReported lets an instance from a backup become ready again, if the status shows that it still runs.
func (c *Core) noteReported(s *mesos.TaskStatus) {
	i, _ := c.containerOf(s.GetTaskId().GetValue())
	i = cmp.Or(i, c.cache.Instances[s.GetTaskId().GetValue()])
	if i == nil || i.Unmet&job.Reported == 0 {
		return
	}
	if phaseOf(s) == job.Running {
		c.cache.Meet(i, job.Reported, true)
	}
	if i.Message == job.NotReported && phaseOf(s) != job.Unreachable {
		c.cache.Edit(i)
		i.Message = ""
	}
}
