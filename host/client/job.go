package client

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// detachedFor is how long the tasks of a job keep running without their client.
const detachedFor = 7 * 24 * time.Hour

// ErrDetached leaves the tasks running for up to a week if it's the cause that ends Run's context. Run then returns it.
var ErrDetached = jobtask.ErrDetached

// tasks returns the job's task, or those of its group.
func (j Job) tasks() []*mesos.TaskInfo {
	if j.Group != nil {
		return j.Group.GetTaskGroup().GetTasks()
	}
	return []*mesos.TaskInfo{j.Task}
}

// resources returns all that the job needs, with each name once.
func (j Job) resources() (sum []*mesos.Resource) {
	all := slices.Clone(j.Group.GetExecutor().GetResources())
	for _, t := range j.tasks() {
		all = append(all, t.GetResources()...)
	}
	for _, r := range all {
		if i := slices.IndexFunc(sum, func(s *mesos.Resource) bool { return s.GetName() == r.GetName() }); i >= 0 {
			*sum[i].Scalar.Value += r.GetScalar().GetValue()
		} else {
			sum = append(sum, proto.CloneOf(r))
		}
	}
	return sum
}

// Fits reports whether an offer meets the job's constraints and has enough resources.
func (j Job) Fits(o *framework.Offer) bool {
	return meets(j.Constraints, o.GetHostname(), o.GetAttributes()) && o.Fits(j.resources()...) && j.portsFit(o)
}

func (j Job) portsFit(o *framework.Offer) bool {
	_, _, ok := bindPorts(o, j.Ports)
	return ok
}

// launch launches the job with an offer that it fits.
func (j Job) launch(o *framework.Offer) {
	if j.Group == nil {
		ports, used, _ := bindPorts(o, j.Ports)
		task := withPorts(j.Task, ports)
		scalars, _ := o.Take(task.GetResources()...)
		task.AgentId, task.Resources = o.GetAgentId(), append(scalars, used...)
		o.Apply(framework.Launch(task))
		if j.Bound != nil {
			j.Bound(ports)
		}
		return
	}
	group := proto.CloneOf(j.Group)
	for _, t := range group.GetTaskGroup().GetTasks() {
		t.AgentId = o.GetAgentId()
		t.Resources, _ = o.Take(t.Resources...)
	}
	group.Executor.FrameworkId = o.GetFrameworkId()
	group.Executor.Resources, _ = o.Take(group.Executor.Resources...)
	o.Apply(&mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: group})
}
