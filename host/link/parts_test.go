package link

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A short update can have a thousand labels, and one SUBSCRIBE makes all agents repeat such updates.
func TestUpdatesWithManyPartsNeedCredit(t *testing.T) {
	t.Parallel()
	for labels, least := range map[int]int64{10: 0, 90: 20 << 10, 950: 200 << 10} {
		status, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(&mesos.TaskStatus{
			Labels: &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, labels)},
		})
		var asked int64
		o := newOutbox(func(m *linkv1.ToMaster) { asked += m.GetCreditRequest().GetBytes() }, true)
		o.add(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{FrameworkId: "f", Principal: []byte("p"), Status: status}}})
		if asked < least || least == 0 && asked > 0 {
			t.Errorf("with %d labels, the agent asked for %d bytes of credit", labels, asked)
		}
	}
}
