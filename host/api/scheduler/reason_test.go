package scheduler

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/master"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// A policy's reason can quote a group's executor. A call that waits for earlier ones must not keep a copy for each task.
func TestOneReasonForEachGroup(t *testing.T) {
	t.Parallel()
	group, launch := &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum()}, &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH.Enum()}
	accept := &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{group, launch, group}}
	var q question
	var v access.Verdict
	for i := range 6 {
		q.places = append(q.places, master.Denial{Operation: i / 2, Task: i % 2, Reason: "no"})
		v.Decisions = append(v.Decisions, authorizer.Decision{Allowed: i == 4, Reason: "why"})
	}
	var got []string
	for _, d := range q.denials(v, accept) {
		got = append(got, d.Reason)
	}
	if want := []string{"no: why", "no", "no: why", "no: why", "no: why"}; !slices.Equal(got, want) {
		t.Errorf("got the reasons %q, want %q", got, want)
	}
}
