package link

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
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

// One SUBSCRIBE can make all agents repeat thousands of small updates.
func TestRepeatsNeedCredit(t *testing.T) {
	t.Parallel()
	var sent []*linkv1.ToMaster
	o := newOutbox(func(m *linkv1.ToMaster) { sent = append(sent, m) }, true)
	o.add(&linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{FrameworkId: "f", Principal: []byte("p"), Repeat: true}}})
	if len(sent) != 1 || sent[0].GetCreditRequest().GetBytes() < 16<<10 {
		t.Fatalf("the agent sent %v, want only a request for 16 KiB of credit", sent)
	}
	if o.granted(&linkv1.Credit{Account: sent[0].GetCreditRequest().GetAccount()}); len(sent) != 2 || sent[1].GetUpdate() == nil {
		t.Errorf("with credit, the agent sent %v, want the update", sent[1:])
	}
}
