package scheduler

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// launchGroups returns the operations that launch an instance with several tasks.
func (t *Team) launchGroups(l placement.Launch, used resource.Resources) []*mesos.Offer_Operation {
	if l.Version.Spec.Task.HasCompanions() {
		return t.launchInOrder(l, used)
	}
	return []*mesos.Offer_Operation{t.launchGroup(l, used)}
}

// launchGroup returns the operation that launches an instance of a pod. The executor gets the instance's ID, the
// networks, and the resources that aren't assigned to any container.
func (t *Team) launchGroup(l placement.Launch, used resource.Resources) *mesos.Offer_Operation {
	pod, group := task{&l.Version.Spec.Task, &l.Instance, l.Version}, &mesos.TaskGroupInfo{}
	for n := range pod.Containers {
		c := &pod.Containers[n]
		own := pick(used.Filter(func(r resource.Resource) bool { return r.Disk == nil }), containerLaunch(l, c, true), 0)
		group.Tasks, used = append(group.Tasks, t.withNames(l, t.describeContainer(l, c, own))), used.Minus(own)
	}
	executor := &mesos.ExecutorInfo{
		Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: &l.Instance.ID},
		Container: pod.container(), Labels: t.withPeople(l, labelsOf(job.Merge(pod.Labels, volumeLabels(l)))),
		FrameworkId: &mesos.FrameworkID{Value: new(t.State().Framework)}, Resources: wire.ToMesos(used, wire.Format{RefinedReservations: true, AllocationInfo: true}),
	}
	return &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{Executor: executor, TaskGroup: group}}
}

// containerLaunch returns a launch for one container, as if the container were a job. If ownPorts is set, the launch
// doesn't include the other containers' ports.
func containerLaunch(l placement.Launch, c *job.Container, ownPorts bool) placement.Launch {
	v := *l.Version
	v.Spec.Task = c.Task
	v.Spec.Task.Ports = l.Version.Spec.Task.Ports
	l.Version, l.Instance.ID = &v, l.Instance.TaskID(c.Name)
	if ownPorts {
		l.Instance.Ports = slices.DeleteFunc(slices.Clone(l.Instance.Ports), func(p job.BoundPort) bool { return !slices.Contains(c.Ports, p.Name) })
	}
	return l
}

func (t *Team) describeContainer(pod placement.Launch, c *job.Container, used resource.Resources) *mesos.TaskInfo {
	l := containerLaunch(pod, c, false)
	l.Version.Spec.Task.Args = nil // with Args, the container's type would be DOCKER, which a task group can't have
	info := t.withClaims(l, t.withUploads(l, t.withPullCredentials(l, describe(l, used, t.User, t.DefaultUser()))))
	if info.Name = &c.Name; info.Discovery != nil {
		ports := info.Discovery.Ports
		ports.Ports = slices.DeleteFunc(ports.Ports, func(p *mesos.Port) bool { return !slices.Contains(c.Ports, p.GetName()) })
	}
	if info.Command.Arguments = c.Task.Args; len(c.Task.Args) > 0 && (c.Entrypoint || c.Task.Image == "") {
		info.Command.Value = &c.Task.Args[0]
	}
	// Remove the automatic PORT variables, so that a program that reads PORT doesn't take another container's port.
	env := info.Command.Environment
	env.Variables = slices.DeleteFunc(env.Variables, func(v *mesos.Environment_Variable) bool {
		_, set := c.Task.Env[v.GetName()]
		return strings.HasPrefix(v.GetName(), "PORT") && !set && v.Secret == nil
	})
	container := nest(info, c.ShareCgroups)
	for _, m := range c.Mounts {
		container.Volumes = append(container.Volumes, parentVolume(m))
	}
	return info
}

// nest configures a task to run in a task group, and returns its ContainerInfo, which it creates if necessary.
func nest(info *mesos.TaskInfo, shareCgroups bool) *mesos.ContainerInfo {
	if info.Container == nil {
		info.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum()}
	}
	if info.Container.LinuxInfo == nil {
		info.Container.LinuxInfo = &mesos.LinuxInfo{}
	}
	info.Container.LinuxInfo.ShareCgroups = &shareCgroups
	return info.Container
}

func parentVolume(m job.Mount) *mesos.Volume {
	v := mount(job.Volume{Path: m.Path, ReadOnly: m.ReadOnly})
	v.Source = &mesos.Volume_Source{Type: mesos.Volume_Source_SANDBOX_PATH.Enum(), SandboxPath: &mesos.Volume_Source_SandboxPath{
		Type: mesos.Volume_Source_SandboxPath_PARENT.Enum(), Path: &m.Folder,
	}}
	return v
}
