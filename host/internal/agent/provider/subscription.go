package provider

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Subscription is a provider's connection.
type Subscription struct {
	// Info has the provider's ID.
	Info *mesos.ResourceProviderInfo
	// Stream is a secret that the provider's calls must have.
	Stream string
	// Events is closed when the subscription ends, for example because nobody reads it.
	Events chan *resourceprovider.Event

	m *Manager
	// These are guarded by m.mu.
	publishing map[string]*publication // sent and not answered, by UUID
	// current is the publication that an external provider hasn't answered yet. Launches that start in the meantime share next. Both may be
	// nil.
	current, next *publication
}

// maxEvents is how many events can wait for a provider.
const maxEvents = 4096

// Subscribe connects another program. That ends an earlier subscription of the same provider.
func (m *Manager) Subscribe(info *mesos.ResourceProviderInfo) (*Subscription, error) {
	if err := checkInfo(info); err != nil {
		return nil, err
	}
	if info.GetType() == StorageType {
		return nil, fmt.Errorf("%w: providers of this type are part of the agent: use ADD_RESOURCE_PROVIDER_CONFIG", ErrInvalid)
	}
	return m.subscribe(info)
}

func (m *Manager) subscribe(info *mesos.ResourceProviderInfo) (*Subscription, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	info, err := m.identify(info)
	if err != nil {
		return nil, err
	}
	s := &Subscription{Info: info, Stream: rand.Text(), Events: make(chan *resourceprovider.Event, maxEvents), m: m, publishing: map[string]*publication{}}
	if old := m.subscriptions[s.id()]; old != nil {
		old.end()
	}
	m.subscriptions[s.id()] = s
	m.subscribes++
	m.Log.Info("resource provider subscribed", "provider", s.id(), "name", nameOf(info))
	s.send(&resourceprovider.Event{Type: resourceprovider.Event_SUBSCRIBED.Enum(), Subscribed: &resourceprovider.Event_Subscribed{ProviderId: info.GetId()}})
	return s, nil
}

// Subscription returns a provider's subscription, or nil.
func (m *Manager) Subscription(id string) *Subscription {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.subscriptions[id]
}

// Send queues an event of the state machine.
func (m *Manager) Send(e agent.SendProvider) {
	if s := m.Subscription(e.ID); s != nil {
		s.ifOpen(func() { s.send(e.Event) })
	}
}

func (s *Subscription) id() string { return s.Info.GetId().GetValue() }

// ifOpen calls do with the lock held, unless the subscription has ended.
func (s *Subscription) ifOpen(do func()) (open bool) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if open = s.m.subscriptions[s.id()] == s; open {
		do()
	}
	return open
}

func (s *Subscription) send(e *resourceprovider.Event) {
	select {
	case s.Events <- e:
	default:
		s.end()
	}
}

func (s *Subscription) post(e agent.Event) { s.ifOpen(func() { s.m.Agent.Post(e) }) }

// Close ends the subscription. The provider's resources are no longer offered, but its tasks keep running.
func (s *Subscription) Close() { s.ifOpen(s.end) }

var errAway = errors.New("its resource provider is not subscribed")

func (s *Subscription) end() {
	if s.m.subscriptions[s.id()] != s {
		return
	}
	delete(s.m.subscriptions, s.id())
	close(s.Events)
	for _, p := range s.publishing {
		p.end(errAway)
	}
	if s.next != nil {
		s.next.end(errAway)
	}
	s.m.disconnects++
	s.m.Log.Info("resource provider disconnected", "provider", s.id())
	s.m.Agent.Post(agent.ProviderLeft{ID: s.id()})
}

// Limits for what providers say.
const maxOperations, maxMessage = 1000, 512

// Call checks any call but SUBSCRIBE, and passes it on.
func (s *Subscription) Call(c *resourceprovider.Call) (err error) {
	var e agent.Event
	switch c.GetType() {
	case resourceprovider.Call_UPDATE_STATE:
		e, err = s.readState(c.GetUpdateState())
	case resourceprovider.Call_UPDATE_OPERATION_STATUS:
		e, err = s.readStatus(c.GetUpdateOperationStatus().GetOperationUuid(), c.GetUpdateOperationStatus().GetStatus())
	default:
		u := c.GetUpdatePublishResourcesStatus()
		if u.GetStatus() != resourceprovider.Call_UpdatePublishResourcesStatus_OK {
			err = errors.New("the provider reports a failure")
		}
		s.published(u.GetUuid(), err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %s", ErrInvalid, display.Excerpt(err.Error(), maxMessage))
	}
	s.post(e)
	return nil
}

func (s *Subscription) readState(u *resourceprovider.Call_UpdateState) (e agent.ProviderChanged, err error) {
	total, err := s.readResources(u.GetResources())
	e.Provider = agent.Provider{Info: s.Info, Total: total.Unallocate(), Version: u.GetResourceVersionUuid().GetValue()}
	if len(e.Version) != 16 || len(u.GetOperations()) > maxOperations || proto.Size(u) > 1<<20 {
		return e, fmt.Errorf("a state needs a version of 16 bytes, and can have %d operations and 1 MiB", maxOperations)
	}
	for _, o := range u.GetOperations() {
		status, wrong := s.readStatus(o.GetUuid(), o.GetLatestStatus())
		e.Operations, err = append(e.Operations, status), cmp.Or(err, wrong)
	}
	return e, err
}

func (s *Subscription) readStatus(uuid *mesos.UUID, m *mesos.OperationStatus) (e agent.ProviderStatus, err error) {
	e = agent.ProviderStatus{
		Provider: s.id(), Operation: uuid.GetValue(), Status: m.GetUuid().GetValue(), State: m.GetState(), Message: display.Excerpt(m.GetMessage(), maxMessage),
	}
	switch {
	case len(e.Operation) != 16 || len(e.Status) > 16:
		err = errors.New("a UUID must have 16 bytes")
	case e.State < mesos.OperationState_OPERATION_PENDING || e.State > mesos.OperationState_OPERATION_DROPPED:
		err = fmt.Errorf("a provider can't report %s", e.State)
	default:
		e.Converted, err = s.readResources(m.GetConvertedResources())
	}
	return e, err
}

// maxResources limits the size of a provider's resources, in bytes.
const maxResources = 128 << 10

func (s *Subscription) readResources(list []*mesos.Resource) (resource.Resources, error) {
	tooMany := fmt.Errorf("the descriptions of the resources take more than %d bytes", maxResources)
	// Limit bytes, not conversion.Parts. A tenant's labels could exceed conversion.MaxParts, and then none of the provider's disks would be offered.
	if proto.Size(&mesos.Offer_Operation_Reserve{Resources: list}) > maxResources {
		return resource.Resources{}, tooMany
	}
	all, err := wire.FromMesos(list)
	if all.Size() > maxResources {
		return all, tooMany
	}
	for r := range all.All() {
		switch {
		case r.Provider != s.id() || r.DiskType() == 0 || r.Revocable:
			return all, fmt.Errorf("%s must be a disk with a source and the provider's ID, and not revocable", r)
		case r.DiskType() == resource.DiskMount && r.Disk.Source.Root == "":
			return all, fmt.Errorf("%s has no root", r)
		}
	}
	return all, cmp.Or(err, conversion.CheckUnique(all))
}
