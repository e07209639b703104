package scheduler

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// launchInOrder returns the operations that launch a main task and its companions. Each init step gets a task group,
// and the remaining tasks share one. All groups launch at once, and the agent enforces their order. That way, the
// instance has all of its resources from the start, and makes progress even if no scheduler is the leader.
//
// The executor has the instance's ID, and owns what the tasks share: the network, the ports, the GPUs and the persistent volumes.
func (t *Team) launchInOrder(l placement.Launch, used resource.Resources) (ops []*mesos.Offer_Operation) {
	whole := task{&l.Version.Spec.Task, &l.Instance, l.Version}
	executor := &mesos.ExecutorInfo{
		Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: &l.Instance.ID},
		FrameworkId: &mesos.FrameworkID{Value: new(t.State().Framework)},
		Labels:      t.withPeople(l, labelsOf(job.Merge(whole.Labels, map[string]string{jobproto.OrderedLabel: "true"}))),
		Container:   &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: whole.networks(), Hostname: optional(whole.Hostname)},
	}
	t.withExposures(l, &mesos.TaskInfo{Container: executor.Container})
	var group *mesos.TaskGroupInfo
	previous := ""
	for _, m := range whole.Members() {
		own := pick(used.Filter(func(r resource.Resource) bool { return r.Disk == nil && r.Name != "ports" && r.Name != "gpus" }), memberLaunch(l, m), 0)
		used = used.Minus(own)
		info := t.describeMember(l, m, own)
		if m.Lifecycle != job.Sidecar {
			group = &mesos.TaskGroupInfo{}
			ops = append(ops, &mesos.Offer_Operation{
				Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{Executor: executor, TaskGroup: group},
			})
			setLabel(info, jobproto.AfterLabel, previous)
			previous = info.GetTaskId().GetValue()
		}
		group.Tasks = append(group.Tasks, info)
	}
	executor.Resources = wire.ToMesos(used, format)
	return ops
}

// setLabel sets a task's label, or removes the label if the value is empty.
func setLabel(info *mesos.TaskInfo, key, value string) {
	labels := slices.DeleteFunc(info.GetLabels().GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == key })
	if value != "" {
		labels = append(labels, &mesos.Label{Key: &key, Value: &value})
	}
	info.Labels = &mesos.Labels{Labels: labels}
}

// memberLaunch returns a copy of l that describes only m, one of the instance's tasks, as if there were no others.
func memberLaunch(l placement.Launch, m job.Container) placement.Launch {
	v, whole := *l.Version, &l.Version.Spec.Task
	v.Spec.Task = m.Task
	t := &v.Spec.Task
	t.Ports, t.Networks = whole.Ports, whole.Networks
	if m.Lifecycle == job.Init {
		t.ImageHealthCheck = new(false)
	}
	l.Version = &v
	return l
}

func (t *Team) describeMember(whole placement.Launch, m job.Container, used resource.Resources) *mesos.TaskInfo {
	l := t.withRank(memberLaunch(whole, m))
	l.Instance.ID, l.Peers = l.Instance.TaskID(m.Name), nil
	info := t.describeTask(l, used)
	if m.Lifecycle != "" {
		// With this name, commands such as `mezzo logs` find the member as JOB/NAME, and the main task as JOB.
		info.Name, info.Discovery = new(job.DNSName(l.Instance.Job+"/"+m.Name)), nil
		// Remove PORT, so that the companion doesn't listen on the main task's port. Keep it if the job sets it for this companion.
		_, set := m.Task.Env["PORT"]
		env := info.GetCommand().GetEnvironment()
		env.Variables = slices.DeleteFunc(env.Variables, func(v *mesos.Environment_Variable) bool { return v.GetName() == "PORT" && !set && v.Secret == nil })
	}
	c := nest(info, false)
	c.NetworkInfos, c.Hostname = nil, nil
	if c.Docker != nil {
		c.Docker.Network = nil
	}
	c.Volumes = append(c.Volumes, parentVolume(job.Mount{Path: m.Task.SharedPath(), Folder: initproto.SharedFolder}))
	for _, p := range whole.Version.Spec.Task.Persistent {
		for n, v := range c.Volumes {
			if v.GetHostPath() == p.Path { // the task mounts the volume at a path in its image
				c.Volumes[n] = parentVolume(job.Mount{Path: v.GetContainerPath(), Folder: p.Path, ReadOnly: v.GetMode() == mesos.Volume_RO})
			}
		}
		c.Volumes = append(c.Volumes, parentVolume(job.Mount{Path: p.Path, Folder: p.Path}))
	}
	return info
}
