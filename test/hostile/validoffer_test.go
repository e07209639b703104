//go:build linux

package hostile

import (
	"fmt"
	"slices"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// With a valid offer, an ACCEPT's operations become objects for policies. The master accepts the largest that a call can have.
func TestLargestAccepts(t *testing.T) {
	for name, ops := range largestOperations() {
		t.Run(name, func(t *testing.T) {
			c := start(t, cluster.Site{Authorizer: patient})
			b := newBystander(t, c)
			f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
			accept := &scheduler.Call_Accept{OfferIds: []*mesos.OfferID{f.Offer(nil).GetId()}, Operations: ops}
			b.endures(func() {
				if err := f.Send(&scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: accept}); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// largestOperations returns lists of operations. Each list comes close to a call's limit on messages or tasks.
func largestOperations() map[string][]*mesos.Offer_Operation {
	const messages = 240_000
	repeat := func(op *mesos.Offer_Operation, each int) []*mesos.Offer_Operation {
		return slices.Repeat([]*mesos.Offer_Operation{op}, messages/each)
	}
	var reserved []*mesos.Resource
	for i := range 100 {
		r := cluster.Scalar(fmt.Sprint(i), 1)
		r.Role, r.Reservation = new("mallory"), &mesos.Resource_ReservationInfo{} //nolint:staticcheck // the old format is shorter
		reserved = append(reserved, r)
	}
	executor := &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("e")}}
	task := &mesos.TaskInfo{Name: new(""), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("a")}}
	withExecutor := &mesos.TaskInfo{Name: task.Name, TaskId: task.GetTaskId(), AgentId: task.GetAgentId(), Executor: executor}
	task.Resources = slices.Repeat([]*mesos.Resource{{Name: new(""), Type: mesos.Value_SCALAR.Enum()}}, 5000)
	return map[string][]*mesos.Offer_Operation{
		"short reservations": repeat(cluster.Reserve(reserved[:7]...), 24),
		"long reservations":  repeat(cluster.Reserve(reserved...), 302),
		"executors": {{Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: &mesos.Offer_Operation_Launch{
			TaskInfos: slices.Repeat([]*mesos.TaskInfo{withExecutor}, 10_000),
		}}},
		"groups": repeat(&mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{
			Executor: executor, TaskGroup: &mesos.TaskGroupInfo{Tasks: []*mesos.TaskInfo{task}},
		}}, 5000),
	}
}
