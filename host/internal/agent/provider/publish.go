package provider

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// publication is a PUBLISH_RESOURCES event that launches wait for.
type publication struct {
	uuid *mesos.UUID
	done chan struct{}
	err  error // set before done is closed
}

func newPublication() *publication { return &publication{uuid: newUUID(), done: make(chan struct{})} }

func (p *publication) end(err error) {
	p.err = err
	close(p.done)
}

// Publish waits until a volume's provider has made it available on the machine.
func (m *Manager) Publish(ctx context.Context, volume resource.Resource) error {
	s := m.Subscription(volume.Provider)
	all, err := resource.New(volume)
	if s == nil || err != nil {
		return cmp.Or(err, errAway)
	}
	p, own := newPublication(), s.Info.GetType() == StorageType
	if !s.ifOpen(func() {
		if own {
			s.announce(p, all)
			return
		}
		p = cmp.Or(s.next, p)
		s.next = p
		s.announceNext()
	}) {
		return errAway
	}
	select {
	case <-p.done:
		err = p.err
	case <-ctx.Done():
		if err = context.Cause(ctx); own {
			s.published(p.uuid, err)
		}
	}
	if err != nil {
		return fmt.Errorf("publish the disk of %s: %w", nameOf(s.Info), err)
	}
	return nil
}

// announce sends a publication. The caller holds the lock.
func (s *Subscription) announce(p *publication, all resource.Resources) {
	s.publishing[string(p.uuid.GetValue())] = p
	s.send(&resourceprovider.Event{Type: resourceprovider.Event_PUBLISH_RESOURCES.Enum(), PublishResources: &resourceprovider.Event_PublishResources{
		Uuid: p.uuid, Resources: wire.ToMesos(all, wire.Format{RefinedReservations: true}),
	}})
}

// announceNext sends the next publication to an external provider, unless it's still working on one. A publication lists everything in use,
// because the provider may withdraw the rest, so many launches can share one. If each launch sent its own, a tenant could fill the provider's
// queue and end its subscription. The caller holds the lock.
func (s *Subscription) announceNext() {
	if s.current != nil || s.next == nil {
		return
	}
	p := s.next
	s.current, s.next = p, nil
	s.announce(p, conversion.OfProvider(s.m.Agent.State().Used, s.id()).SharedOnce()) // tasks can have many thousands of copies
	go func() {
		select {
		case <-p.done:
		case <-time.After(patience): // it may never answer, but a late answer still counts
		}
		s.ifOpen(func() {
			s.current = nil
			s.announceNext()
		})
	}()
}

func (s *Subscription) published(uuid *mesos.UUID, err error) {
	s.ifOpen(func() {
		if p := s.publishing[string(uuid.GetValue())]; p != nil {
			delete(s.publishing, string(uuid.GetValue()))
			p.end(err)
		}
	})
}
