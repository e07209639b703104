package scheduler

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The inbox has room for 1,000 events, whatever their size.
func TestDataOfExecutorsIsNotQueued(t *testing.T) {
	t.Parallel()
	s, data := &session{inbox: make(chan func(), inboxSize)}, []byte("data")
	if s.handlers().Event(&calls.Event{Message: &calls.Event_Message{Data: data}}); len(s.inbox) > 0 {
		t.Error("a message was queued")
	}
	status := &mesos.TaskStatus{State: mesos.TaskState_TASK_RUNNING.Enum(), Data: data}
	if s.handlers().Update(status); len(s.inbox) != 1 || status.Data != nil {
		t.Errorf("%d events are queued, with the data %q", len(s.inbox), status.Data)
	}
}

func TestQueuedUpdatesAreSmall(t *testing.T) {
	t.Parallel()
	s, long := &session{inbox: make(chan func(), inboxSize)}, strings.Repeat("x", 1<<20)
	labels := &mesos.Labels{Labels: []*mesos.Label{{Key: &long}}}
	network := &mesos.NetworkInfo{Labels: labels, IpAddresses: []*mesos.NetworkInfo_IPAddress{{IpAddress: new("10.0.0.1")}}}
	status := &mesos.TaskStatus{
		State: mesos.TaskState_TASK_RUNNING.Enum(), Message: &long, Labels: labels, ContainerStatus: &mesos.ContainerStatus{NetworkInfos: []*mesos.NetworkInfo{network}},
	}
	if s.handlers().Update(status); proto.Size(status) > 1<<10 || !strings.Contains(status.String(), "10.0.0.1") {
		t.Errorf("the status has %d bytes: %.100v", proto.Size(status), status.GetContainerStatus())
	}
}

// Refused requests add nothing, so they never make a step full.
func TestSlowRequestsAreSpreadOverSteps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &session{inbox: make(chan func(), inboxSize), core: core.New(job.NewState(), "")}
		for range 10 {
			s.post(func() { time.Sleep(maxIntake / 2) })
		}
		if s.takeWaiting(); len(s.inbox) != 8 {
			t.Errorf("%d requests are left for later steps, want 8", len(s.inbox))
		}
	})
}

// A team's jobs can take many minutes to choose from the offers. Meanwhile, the master keeps replacing them.
func TestInvalidOffersAreForgotten(t *testing.T) {
	t.Parallel()
	s := &session{
		team: &Team{Log: slog.New(slog.DiscardHandler)}, inbox: make(chan func(), inboxSize), core: core.New(job.NewState(), ""),
		offers: map[string]resource.Resources{},
	}
	expect := func(want int) {
		t.Helper()
		for len(s.inbox) > 0 {
			s.takeWaiting()
		}
		if len(s.offers) != want {
			t.Errorf("%d offers are kept, want %d", len(s.offers), want)
		}
	}
	a, b := &mesos.OfferID{Value: new("a")}, &mesos.OfferID{Value: new("b")}
	s.handlers().Event(&calls.Event{Offers: &calls.Event_Offers{Offers: []*mesos.Offer{{Id: a}, {Id: b}}}})
	s.handlers().Event(&calls.Event{Rescind: &calls.Event_Rescind{OfferId: a}})
	expect(1)
	s.handlers().Disconnected(io.EOF)
	expect(0)
}
