package driver

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Each large event has 2 MiB, so 8 of them can wait.
const sent, kept = 20, 8

func message() *scheduler.Event {
	return &scheduler.Event{Type: scheduler.Event_MESSAGE.Enum(), Message: &scheduler.Event_Message{
		AgentId: &mesos.AgentID{Value: new("a")}, ExecutorId: &mesos.ExecutorID{Value: new("e")}, Data: make([]byte, 2<<20),
	}}
}

func TestExecutorsCannotFillADriver(t *testing.T) {
	for name, send := range map[string]func(*schedulerSide){
		"messages": func(s *schedulerSide) { s.handle(message()) },
		"updates":  func(s *schedulerSide) { s.update(&mesos.TaskStatus{Uuid: []byte("id"), Data: make([]byte, 2<<20)}) },
	} {
		s := &schedulerSide{Driver: newDriver()}
		s.status = mesos.Status_DRIVER_RUNNING
		for range 2 { // callbacks make room again
			for range sent {
				send(s)
			}
			s.update(&mesos.TaskStatus{Uuid: []byte("small")})
			if n := len(s.callbacks.items); n != kept+1 {
				t.Fatalf("%s: %d callbacks wait, want %d and the small update", name, n, kept)
			}
			for range kept + 1 {
				s.Next()
			}
		}
	}
}

func TestExecutorsCannotFillAClient(t *testing.T) {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		send := func(e *scheduler.Event) {
			record, _ := proto.Marshal(e)
			_, _ = w.Write(recordio.Append(nil, record))
		}
		send(&scheduler.Event{Subscribed: &scheduler.Event_Subscribed{FrameworkId: &mesos.FrameworkID{Value: new("f")}}})
		for range sent {
			send(message())
		}
	}))
	defer master.Close()
	c := &clientSide{Driver: newDriver()}
	var err error
	if c.settings, err = (Settings{Master: master.Listener.Addr().String()}).decode(); err != nil {
		t.Fatal(err)
	}
	if c.masters, err = c.client(); err != nil {
		t.Fatal(err)
	}
	err = c.receive(t.Context(), &scheduler.Call_Subscribe{FrameworkInfo: &mesos.FrameworkInfo{User: new("u"), Name: new("n")}})
	if n := len(c.callbacks.items); n != kept+1 {
		t.Errorf("%d callbacks wait, want SUBSCRIBED and %d messages (%v)", n, kept, err)
	}
}

// The master keeps replacing offers that time out, however slow the callbacks are.
func TestRescindedOffersDoNotPileUp(t *testing.T) {
	s := &schedulerSide{Driver: newDriver(), offers: map[string]*mesos.OfferID{}}
	s.status = mesos.Status_DRIVER_RUNNING
	for _, ids := range [][2]string{{"a", "b"}, {"c", "d"}, {"e", "f"}} {
		offers := []*mesos.Offer{{Id: &mesos.OfferID{Value: &ids[0]}}, {Id: &mesos.OfferID{Value: &ids[1]}}}
		s.handle(&scheduler.Event{Type: scheduler.Event_OFFERS.Enum(), Offers: &scheduler.Event_Offers{Offers: offers}})
	}
	c, ok := s.Next()
	for _, id := range []string{"a", "c", "d", "e"} {
		s.handle(&scheduler.Event{Type: scheduler.Event_RESCIND.Enum(), Rescind: &scheduler.Event_Rescind{OfferId: &mesos.OfferID{Value: &id}}})
	}
	s.callbacks.close()
	var got []string
	for ; ok; c, ok = s.Next() {
		switch got = append(got, c.Method); arg := c.Args[0].(type) {
		case *mesos.OfferID:
			got = append(got, arg.GetValue())
		case []*mesos.Offer:
			for _, o := range arg {
				got = append(got, o.GetId().GetValue())
			}
		}
	}
	if want := "[resourceOffers a b resourceOffers f offerRescinded a]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
