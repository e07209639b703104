package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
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

// Sorting resources with many labels takes milliseconds, so a step handles only one task, operation or request that has them.
func TestLabelsEndTheStep(t *testing.T) {
	t.Parallel()
	const times = 5
	resources := withLabels(40, 8)
	for name, call := range map[string]func(offer []string, agent string) *scheduler.Call{
		"tasks": func(offer []string, agent string) *scheduler.Call {
			task := command("t", agent, "mem:1")
			task.Resources = resources
			return accepting(offer, slices.Repeat([]*mesos.TaskInfo{task}, times)...)
		},
		"operations": func(offer []string, _ string) *scheduler.Call {
			op := &mesos.Offer_Operation{Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: resources}}
			return acceptingOps(offer, slices.Repeat([]*mesos.Offer_Operation{op}, times)...)
		},
		"requests": func([]string, string) *scheduler.Call {
			requests := slices.Repeat([]*mesos.Request{{Resources: resources}}, times)
			return &scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{Requests: requests}}
		},
	} {
		d := newDiscard(t, 1)
		if steps, _ := d.finish(d.event(call([]string{d.offered(d.agents[0], small)}, d.agents[0]))); steps < times {
			t.Errorf("%d %s took %d steps", times, name, steps)
		}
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
