package master

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/quota"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestChangeRoles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	_, id := r.subscribe(framework("x"))
	r.mustOffer(id, "*", agent, "cpus:1")
	for range 300 { // too many for one step
		r.mustOffer(id, "*", agent, "mem:1")
	}
	q, _ := quota.New(nil, map[string]float64{"mem": 5})
	limit, _ := r.m.State().ChangeQuotas(quota.Set{"*": q}, false)
	stale, _ := r.m.State().ChangeWeights(map[string]float64{"*": 2})
	r.step(limit)
	r.step(stale)
	r.settle()
	if got := r.m.State().Roles(); len(got.Quotas) != 1 || len(got.Weights) != 0 || r.m.offers.len() != 1 {
		t.Errorf("got %+v and %d offers, want only the limit, and the offer without mem", got, r.m.offers.len())
	}
}

func TestReportedRolesAreValid(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"", "a/.", "/", "a\x00"} {
		r := newRig(t)
		good, bad := framework("good"), framework("bad")
		good.Id, bad.Id, bad.Role = &mesos.FrameworkID{Value: new("good")}, &mesos.FrameworkID{Value: new("bad")}, &role //nolint:staticcheck // without MULTI_ROLE
		task := command("t", "S1", "cpus:1")
		task.Resources[0].AllocationInfo = &mesos.Resource_AllocationInfo{Role: &role}
		var tasks []*linkv1.Task
		for _, id := range []string{"good", "bad"} {
			tasks = append(tasks, &linkv1.Task{FrameworkId: id, TaskInfo: encode(task), LatestState: int32(mesos.TaskState_TASK_RUNNING)})
		}
		r.say(r.connect("i"), registering(agentInfo("S1", "h1"), tasks, good, bad))
		r.settle()
		got := r.m.State().AllocatorSnapshot().Updates
		a, _ := got[1].(allocator.AgentAdded) // between the framework and two InUse
		if len(got) != 4 || len(a.Uses) != 2 || a.Uses[0].Resources.String() != "cpus(allocated: *):1" || !a.Uses[1].Resources.Equal(a.Uses[0].Resources) {
			t.Errorf("role %q: the allocator gets %+v", role, got)
		}
	}
}

// A team that may set the weights of its subroles must not be able to keep taking other teams' offers away.
func TestWeightsRescindOffersBelowTheParent(t *testing.T) {
	t.Parallel()
	for role, left := range map[string]int{"eng/web/a": 2, "eng/web": 1, "eng": 0, "eng/unused": 4} {
		r := newRig(t)
		_, agent := r.agent("h1")
		for _, role := range []string{"eng/web/a", "eng/web", "eng/webshop", "ops"} {
			info := framework(role)
			info.Role = &role //nolint:staticcheck // without MULTI_ROLE
			_, id := r.subscribe(info)
			r.mustOffer(id, role, agent, "mem:1")
		}
		change, _ := r.m.State().ChangeWeights(map[string]float64{role: 2})
		r.step(change)
		r.settle()
		if got := r.m.offers.len(); got != left {
			t.Errorf("a new weight for %s leaves %d offers, want %d", role, got, left)
		}
	}
}
