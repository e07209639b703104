package provider

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// idle is an agent whose tasks never change.
type idle struct{ used resource.Resources }

func (a idle) State() *agent.State { return &agent.State{Used: a.used} }
func (idle) Post(agent.Event)      {}

// outside is another program's subscription.
type outside struct {
	*Subscription
	t *testing.T
}

func newOutside(t *testing.T) outside {
	t.Helper()
	m, err := Open(Config{Agent: idle{}, WorkDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s, err := m.Subscribe(&mesos.ResourceProviderInfo{Type: new("com.example"), Name: new("disks")})
	if err != nil {
		t.Fatal(err)
	}
	<-s.Events
	return outside{s, t}
}

// launch publishes a volume in the background.
func (p outside) launch(ctx context.Context) <-chan error {
	result := make(chan error, 1)
	go func() { result <- p.m.Publish(ctx, resource.Resource{Name: "disk", Scalar: 1, Provider: p.id()}) }()
	synctest.Wait()
	return result
}

// only takes the only event that waits.
func (p outside) only() *resourceprovider.Event {
	p.t.Helper()
	if synctest.Wait(); len(p.Events) != 1 {
		p.t.Fatalf("%d events are waiting, want 1", len(p.Events))
	}
	return <-p.Events
}

func (p outside) confirm(e *resourceprovider.Event) {
	p.t.Helper()
	err := p.Call(&resourceprovider.Call{
		Type: resourceprovider.Call_UPDATE_PUBLISH_RESOURCES_STATUS.Enum(),
		UpdatePublishResourcesStatus: &resourceprovider.Call_UpdatePublishResourcesStatus{
			Uuid: e.GetPublishResources().GetUuid(), Status: resourceprovider.Call_UpdatePublishResourcesStatus_OK.Enum(),
		},
	})
	if synctest.Wait(); err != nil {
		p.t.Fatal(err)
	}
}

// A tenant that launches and kills tasks faster than a provider answers can't end its subscription.
func TestLaunchesShareTheNextPublication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newOutside(t)
		for range maxEvents + 1 {
			ctx, kill := context.WithCancel(t.Context())
			result := p.launch(ctx)
			if kill(); !errors.Is(<-result, context.Canceled) {
				t.Fatal("the provider is no longer subscribed")
			}
		}
		shop := p.launch(t.Context())
		if p.confirm(p.only()); len(shop) > 0 {
			t.Fatal("a launch continues after an event that may lack its volume")
		}
		p.confirm(p.only())
		if err := <-shop; err != nil {
			t.Error(err)
		}
	})
}

func TestUnansweredPublicationDelaysOthersOnlyForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newOutside(t)
		slow, later := p.launch(t.Context()), p.launch(t.Context())
		first := p.only()
		time.Sleep(patience)
		p.confirm(p.only())
		p.confirm(first)
		if err := errors.Join(<-later, <-slow); err != nil {
			t.Error(err)
		}
		sent, waiting := p.launch(t.Context()), p.launch(t.Context())
		if p.Close(); !errors.Is(<-sent, errAway) || !errors.Is(<-waiting, errAway) {
			t.Error("launches don't fail when the provider leaves")
		}
	})
}

func TestPublicationListsASharedVolumeOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newOutside(t)
		used, err := resource.New(slices.Repeat([]resource.Resource{{
			Name: "disk", Scalar: 1, Provider: p.id(), Shared: true, Reservations: []resource.Reservation{{Type: resource.Dynamic, Role: "eng"}},
			Disk: &resource.Disk{Persistence: &resource.Persistence{ID: "v"}, Volume: &resource.Volume{ContainerPath: "v"}},
		}}, 1000)...)
		if err != nil {
			t.Fatal(err)
		}
		p.m.Agent = idle{used}
		p.launch(t.Context())
		e := p.only()
		if p.confirm(e); len(e.GetPublishResources().GetResources()) != 1 {
			t.Errorf("the event has %d resources, want 1", len(e.GetPublishResources().GetResources()))
		}
	})
}
