package framework

import (
	"fmt"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// The master keeps replacing offers that time out, however slow the handlers are.
func TestRescindedOffersDoNotPileUp(t *testing.T) {
	t.Parallel()
	var got []string
	f := New(nil, Config{Info: Info("slow")})
	f.handlers.Event = func(e *scheduler.Event) {
		if e.Rescind != nil {
			got = append(got, "-"+e.Rescind.GetOfferId().GetValue())
		}
		for _, o := range e.GetOffers().GetOffers() {
			got = append(got, o.GetId().GetValue())
		}
	}
	offer := func(a, b string) {
		offers := []*mesos.Offer{{Id: &mesos.OfferID{Value: &a}}, {Id: &mesos.OfferID{Value: &b}}}
		f.enqueue(&scheduler.Event{Type: scheduler.Event_OFFERS.Enum(), Offers: &scheduler.Event_Offers{Offers: offers}})
	}
	offer("a", "b")
	offer("c", "d")
	offer("e", "f")
	f.inbox.all()[0]()
	for _, id := range []string{"a", "c", "d", "e"} {
		f.enqueue(&scheduler.Event{Type: scheduler.Event_RESCIND.Enum(), Rescind: &scheduler.Event_Rescind{OfferId: &mesos.OfferID{Value: &id}}})
	}
	for _, handle := range f.inbox.all()[1:] {
		handle()
	}
	if want := "[a b f -a]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
