package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// withLabels returns resources that differ only in their labels, which aren't in order.
func withLabels(resources, labels int) (all []*mesos.Resource) {
	for n := range resources {
		r := wire.ToMesos(reservedFor("mem:1", "", "eng"), refined)[0]
		r.Reservations[0].Labels = &mesos.Labels{}
		for i := range labels {
			r.Reservations[0].Labels.Labels = append(r.Reservations[0].Labels.Labels, &mesos.Label{Key: new(fmt.Sprint(labels-i, "-", n))})
		}
		all = append(all, r)
	}
	return all
}

// groupWithLabels returns the largest task group, in which no two resources have the same labels.
func groupWithLabels(agent string) *mesos.Offer_Operation {
	var tasks []*mesos.TaskInfo
	for resources := range slices.Chunk(withLabels(9*maxGroup, 16), 9) {
		task := command(fmt.Sprint(len(tasks)), agent, "mem:1")
		task.Resources, tasks = resources, append(tasks, task)
	}
	return grouping("e", tasks...)
}

// callsWith returns calls that repeat some resources, one for each place that can have them.
func callsWith(resources []*mesos.Resource, times int) map[string]func(offer []string, agent string) *scheduler.Call {
	return map[string]func(offer []string, agent string) *scheduler.Call{
		"tasks": func(offer []string, agent string) *scheduler.Call {
			task := command("t", agent, "mem:1")
			task.Resources = resources
			return accepting(offer, slices.Repeat([]*mesos.TaskInfo{task}, times)...)
		},
		"groups": func(offer []string, agent string) *scheduler.Call {
			op := grouping("e", command("t", agent, "mem:1"))
			op.LaunchGroup.Executor.Resources = append(op.LaunchGroup.Executor.Resources, resources...)
			return acceptingOps(offer, slices.Repeat([]*mesos.Offer_Operation{op}, times)...)
		},
		"operations": func(offer []string, _ string) *scheduler.Call {
			op := &mesos.Offer_Operation{Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: resources}}
			return acceptingOps(offer, slices.Repeat([]*mesos.Offer_Operation{op}, times)...)
		},
		"requests": func([]string, string) *scheduler.Call {
			requests := slices.Repeat([]*mesos.Request{{Resources: resources}}, times)
			return &scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: requests}}
		},
	}
}

// Sorting resources with many labels takes up to milliseconds, so a step handles only a few tasks, groups, operations or requests that have them.
func TestLabelsEndTheStep(t *testing.T) {
	t.Parallel()
	const times = 100
	for resources, perStep := range map[int]int{40: 1, 13: 25} {
		for name, call := range callsWith(withLabels(resources, 8), times) {
			d := newDiscard(t, 1)
			if steps, _ := d.finish(d.event(call([]string{d.offered(d.agents[0], small)}, d.agents[0]))); steps < times/perStep {
				t.Errorf("%d %s with %d resources took %d steps", times, name, resources, steps)
			}
		}
	}
}

// A group is checked in one step. Comparing long lists of labels allocates, so the allocations show how often its resources are compared.
// This test isn't parallel, because it counts them.
func TestGroupsAreAddedByHalves(t *testing.T) {
	needs := make([]resource.Resources, 256)
	for i, r := range withLabels(len(needs), 17) {
		needs[len(needs)-1-i], _ = wire.FromMesos([]*mesos.Resource{r})
	}
	if n := testing.AllocsPerRun(1, func() { _, _ = allTogether(needs) }); n > 32*float64(len(needs)) {
		t.Errorf("adding %d resources takes %v allocations", len(needs), n)
	}
}

// An executor is copied and encoded for each of its tasks, even if they're refused.
func TestLongExecutorsEndTheStep(t *testing.T) {
	t.Parallel()
	const times = 5
	d := newDiscard(t, 1)
	task := command("t", d.agents[0], "cpus:1000")
	task.Executor = &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("e")}, Command: task.GetCommand()}
	task.Command, task.Executor.Command.Arguments = nil, make([]string, 1000)
	call := accepting([]string{d.offered(d.agents[0], small)}, slices.Repeat([]*mesos.TaskInfo{task}, times)...)
	if steps, _ := d.finish(d.event(call)); steps < times {
		t.Errorf("%d tasks took %d steps", times, steps)
	}
}

// One task or operation can't be split into steps, so it can't have many long lists of labels.
func TestLongListsOfLabelsAreRefused(t *testing.T) {
	t.Parallel()
	reserved, disks := withLabels(60, 130), withLabels(60, 130)
	for _, r := range disks {
		r.Name, r.Disk = new("disk"), &mesos.Resource_DiskInfo{Source: &mesos.Resource_DiskInfo_Source{Type: mesos.Resource_DiskInfo_Source_PATH.Enum()}}
		r.Disk.Source.Metadata, r.Reservations[0].Labels = r.GetReservations()[0].GetLabels(), nil
	}
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	for _, resources := range [][]*mesos.Resource{reserved, disks} {
		task := command("t", agent, "mem:1")
		task.Resources = resources
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:1")}, task))
		if got := r.lastStatus(stream).GetMessage(); !strings.Contains(got, "too many resources, ranges or labels") {
			t.Errorf("%s: got %.100q", resources[0].GetName(), got)
		}
	}
}

// The agent gets an operation with roles added. If that made it too large, the agent would drop everybody's operations that follow it.
// And the result of a CREATE_DISK must fit into the operation that destroys it.
func TestOperationsMustFitAsAgentsGetThem(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(tenant(""))
	op := reserving("largest", reservedFor("cpus:1", "", "eng/web"))
	labels := withLabels(1, 995)[0].GetReservations()[0].GetLabels()
	op.Reserve.Resources[0].Reservations[0].Labels = labels
	last := labels.Labels[0].Key
	for conversion.OperationParts(op) <= conversion.MaxParts {
		*last += "k"
	}
	*last = strings.TrimSuffix(*last, "k")
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, op))
	events := r.streams[stream]
	if got := events[len(events)-1].GetUpdateOperationStatus().GetStatus().GetMessage(); !strings.Contains(got, "too many resources") {
		t.Errorf("RESERVE: got %q", got)
	}

	source := wire.ToMesos(providedDisk(t, "one", "eng/web", "", 1), refined)[0]
	source.Reservations[0].Labels = &mesos.Labels{Labels: labels.GetLabels()[1:900]}
	op = &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
		Source: source, TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
	}}
	c, err := conversion.Of(op)
	if err != nil {
		t.Fatal(err)
	}
	r.m.budget.Begin()
	a := r.m.editAgent(agent)
	a.Total, a.Free, a.reported = c.From, c.From, c.From
	if err := r.m.operate(a, nil, "", op, c); err == nil || !strings.Contains(err.Error(), "too many") {
		t.Errorf("CREATE_DISK: got %v", err)
	}
}
