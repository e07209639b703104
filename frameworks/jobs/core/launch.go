package core

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/rollout"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// launch creates an instance for the first missing index in d, and adds it to the launches on the chosen agent, s.
func (c *Core) launch(e *cache.Entry, d *placement.Demand, s *placement.Candidate, size int) *job.Instance {
	v := d.Version
	i := &job.Instance{
		ID: strings.ReplaceAll(e.Name, "/", "_") + "." + c.NewID(), Job: e.Name, Version: v.Number, Revision: v.Revision,
		Run: e.LastRun().Number, Index: d.Indexes[0], Agent: s.Agent.ID, Host: s.Agent.Host, Address: s.Agent.Address,
		Phase: job.Starting, TaskState: "TASK_STAGING", Launched: c.Now, Since: c.Now, Trial: e.Deployment.Trial && v == e.Current(),
	}
	assignGPU(i, v, s)
	i.Borrowed = s.Borrow(s.Need)
	i.Ports, i.Standby = s.Room.Take(s.Need, i.ID), i.Trial && v.Spec.Update.Strategy == job.BlueGreen && !c.Rollouts.InPlace(e)
	s.Ports += len(i.Ports)
	c.volumes.Bind(&e.Job, i, v, s.Agent.Port, s.Reservation)
	v = rollout.WithOrder(e, withFiles(e, i, v)).ForRun(e.LastRun())
	if e.InArray(i) {
		i.Failures = e.LastRun().Array.Take(i.Index)
	}
	i.Replaced = e.TakeReplaced(i)
	stage(i, &v.Spec.Task)
	for check := range v.Spec.Task.Health {
		i.Unmet |= job.Healthy << check
	}
	if v.Spec.Task.Ready != nil {
		i.Unmet |= job.Ready
	}
	c.cache.Add(e, i)
	c.placers.GPUUsers.Add(i, &v.Spec.Task)
	d.Indexes, d.Peers = d.Indexes[1:], append(d.Peers, i)
	s.Launches = append(s.Launches, placement.Launch{
		Instance: *i, Version: v, Size: size, Pool: s.Pool, HasPort53: s.Agent.HasPort53, VolumeIDs: c.volumes.Records.Expected(i, &v.Spec.Task),
	})
	c.Queue.NoteLaunch(e)
	return i
}

// withFiles returns the version to launch an instance with. If the job has templates, the result is a copy with their rendered content.
func withFiles(e *cache.Entry, i *job.Instance, v *job.Version) *job.Version {
	r := e.Rendering(v.Revision)
	if r == nil {
		return v
	}
	i.Templated = job.Templated{Launched: r.Generation, Delivered: r.Generation}
	v = new(*v)
	v.Spec.Task.FileBlocks = slices.Concat(v.Spec.Task.FileBlocks, v.Spec.Task.FrontDoor.Files())
	files := r.Files
	for n := range v.Spec.Task.FileBlocks {
		if f := &v.Spec.Task.FileBlocks[n]; f.Template {
			f.Content, files = files[0].Content, files[1:]
		}
	}
	return v
}
