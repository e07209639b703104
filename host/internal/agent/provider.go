package agent

import (
	"fmt"
	"log/slog"
	"maps"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Resource providers add disks to the agent, and carry out all operations on them. The agent saves an operation before it passes
// it on. It saves the end before it acknowledges that to the provider, and then reports it like the end of one of its own.

// Provider is a subscribed resource provider.
type Provider struct {
	Info *mesos.ResourceProviderInfo
	// Total includes what CREATE_DISK and DESTROY_DISK are still working on.
	Total resource.Resources
	// Version changes whenever something else than an operation changes Total.
	Version []byte
}

// ProviderChanged reports all that a provider has.
type ProviderChanged struct {
	Provider
	// Operations are those that it knows. Total includes the results of those that have ended.
	Operations []ProviderStatus
}

// ProviderStatus is what a provider says about an operation.
type ProviderStatus struct {
	Provider string
	// Operation and Status are UUIDs. Status is empty if the provider expects no acknowledgement.
	Operation, Status []byte
	State             mesos.OperationState
	Message           string
	Converted         resource.Resources
}

// ProviderLeft reports that a provider has disconnected, or is gone for good.
type ProviderLeft struct {
	ID   string
	Gone bool
}

// SendProvider sends an event to a provider. If that has disconnected, the event is dropped.
type SendProvider struct {
	ID    string
	Event *resourceprovider.Event
}

func (ProviderChanged) event() {}
func (ProviderStatus) event()  {}
func (ProviderLeft) event()    {}
func (SendProvider) effect()   {}

// providerEvent is an event that is handled in a batch of operations, while the agent is registered.
type providerEvent interface{ handle(*operating) }

// providers is what the agent knows about resource providers.
type providers struct {
	subscribed map[string]Provider   // by ID; replaced, never changed
	waiting    map[string]*operation // by UUID
	events     []providerEvent       // oldest first
	due        bool                  // it's the providers' turn, because the last batch came from the master
}

const (
	// maxWaiting is how many operations can wait for providers. A principal can take four fifths of the room that others leave.
	maxWaiting = 500
	// maxProvided limits the size of all providers' resources, in bytes. They're part of each total that the master gets.
	maxProvided = 192 << 10
)

func (p *providers) set(id string, to *Provider) {
	all := map[string]Provider{}
	maps.Copy(all, p.subscribed)
	if delete(all, id); to != nil {
		all[id] = *to
	}
	p.subscribed = all
}

// waitingFor returns the operations that wait for a provider.
func (p *providers) waitingFor(id string) (all []*operation) {
	for _, key := range sortedKeys(p.waiting) {
		if o := p.waiting[key]; o.conversion.Provider() == id {
			all = append(all, o)
		}
	}
	return all
}

// addProvided adds the providers' resources to the total, except for those that are becoming something else.
func (a *Agent) addProvided() {
	room := maxProvided
	for _, id := range sortedKeys(a.providers.subscribed) {
		all := a.providers.subscribed[id].Total
		more := conversion.Unique(all, a.total) // a tenant can take an ID while the provider is away
		if hidden := all.Minus(more); !hidden.IsEmpty() {
			a.log(slog.LevelWarn, "volumes of a resource provider ignored: others have their IDs", slog.String("provider", id), slog.Int("volumes", hidden.Len()))
		}
		sum, err := a.total.Add(more)
		if err != nil || more.Size() > room {
			a.log(slog.LevelError, "resource provider ignored: it has too many resources", slog.String("provider", id))
			continue
		}
		a.total, room = sum, room-more.Size()
	}
	for _, o := range a.providers.waiting {
		if o.conversion.To.IsEmpty() {
			a.total = a.total.Minus(o.conversion.From)
		}
	}
}

// infos describes the providers for the master.
func (p *providers) infos() (all [][]byte) {
	for _, id := range sortedKeys(p.subscribed) {
		info := p.subscribed[id].Info // its storage may have secrets
		all = append(all, encode(&mesos.ResourceProviderInfo{
			Id: info.GetId(), Type: info.Type, Name: info.Name, Attributes: info.GetAttributes(), DefaultReservations: info.GetDefaultReservations(),
		}))
	}
	return all
}

// hearProviders handles some of the events that wait.
func (a *Agent) hearProviders() {
	a.providers.due = false
	b := a.newBatch()
	for n := 0; n < maxOperations/2 && len(a.providers.events) > 0; n++ {
		a.budget.Touch()
		loop.Pop(&a.providers.events).handle(b)
	}
	b.save()
}

// forward passes an operation on to its provider, once the batch is saved.
func (b *operating) forward(o *operation, info *mesos.Offer_Operation) error {
	all, id := &b.a.providers, o.conversion.Provider()
	own := 0
	for _, other := range all.waiting {
		if other.Principal == o.Principal {
			own++
		}
	}
	if room := maxWaiting - (len(all.waiting) - own); own >= room-room/5 {
		return fmt.Errorf("%d operations are already waiting for resource providers, and %d of them are this principal's", len(all.waiting), own)
	}
	if !o.conversion.To.IsEmpty() {
		all.convert(o.conversion)
	}
	all.waiting[o.key()] = o
	apply := &resourceprovider.Event_ApplyOperation{
		Info: info, OperationUuid: &mesos.UUID{Value: o.UUID}, ResourceVersionUuid: &mesos.UUID{Value: all.subscribed[id].Version},
	}
	if o.Framework != "" {
		apply.FrameworkId = &mesos.FrameworkID{Value: new(o.Framework)}
	}
	b.tell = append(b.tell, SendProvider{id, &resourceprovider.Event{Type: resourceprovider.Event_APPLY_OPERATION.Enum(), ApplyOperation: apply}})
	return nil
}

// convert changes a provider's resources, if it has them.
func (p *providers) convert(c conversion.Conversion) {
	changed, err := p.subscribed[c.Provider()], error(nil)
	if changed.Total, err = c.Apply(changed.Total); err == nil {
		p.set(c.Provider(), &changed)
	}
}

// countedStatus is a status whose result is in its provider's resources already.
type countedStatus ProviderStatus

func (e ProviderChanged) handle(b *operating) {
	all, id := &b.a.providers, e.Info.GetId().GetValue()
	all.set(id, &e.Provider)
	var first []providerEvent
	known := map[string]bool{}
	for _, s := range e.Operations {
		first, known[operationKey(s.Operation)] = append(first, countedStatus(s)), true
	}
	all.events = append(first, all.events...)
	ask := &resourceprovider.Event_ReconcileOperations{}
	for _, o := range all.waitingFor(id) {
		if !known[o.key()] {
			ask.OperationUuids = append(ask.OperationUuids, &mesos.UUID{Value: o.UUID})
		}
	}
	if len(ask.OperationUuids) > 0 {
		b.tell = append(b.tell, SendProvider{id, &resourceprovider.Event{Type: resourceprovider.Event_RECONCILE_OPERATIONS.Enum(), ReconcileOperations: ask}})
	}
}

func (e ProviderLeft) handle(b *operating) {
	all := &b.a.providers
	all.set(e.ID, nil)
	s := countedStatus{Provider: e.ID, State: mesos.OperationState_OPERATION_UNREACHABLE, Message: "The resource provider has disconnected"}
	if e.Gone {
		s.State, s.Message = mesos.OperationState_OPERATION_GONE_BY_OPERATOR, "The resource provider was marked gone"
	}
	var first []providerEvent
	for _, o := range all.waitingFor(e.ID) {
		s.Operation = o.UUID
		first = append(first, s)
	}
	all.events = append(first, all.events...)
}

func (s ProviderStatus) handle(b *operating) {
	o := b.a.providers.waiting[operationKey(s.Operation)]
	if o != nil && o.conversion.Provider() == s.Provider && o.conversion.To.IsEmpty() && s.State == mesos.OperationState_OPERATION_FINISHED {
		b.a.providers.convert(conversion.Conversion{From: o.conversion.From, To: s.Converted.Unallocate()})
	}
	countedStatus(s).handle(b)
}

func (s countedStatus) handle(b *operating) {
	if len(s.Status) > 0 {
		b.tell = append(b.tell, SendProvider{s.Provider, &resourceprovider.Event{
			Type: resourceprovider.Event_ACKNOWLEDGE_OPERATION_STATUS.Enum(), AcknowledgeOperationStatus: &resourceprovider.Event_AcknowledgeOperationStatus{
				OperationUuid: &mesos.UUID{Value: s.Operation}, StatusUuid: &mesos.UUID{Value: s.Status},
			},
		}})
	}
	before := b.a.providers.waiting[operationKey(s.Operation)]
	if before == nil || before.conversion.Provider() != s.Provider {
		return // a repeat
	}
	o := new(*before)
	o.State, o.Message = uint64(s.State), s.Message //nolint:gosec // states are small numbers
	if !s.Converted.IsEmpty() {
		o.Converted = encode(&mesos.Offer_Operation_Reserve{Resources: wire.ToMesos(s.Converted, wire.Format{RefinedReservations: true, AllocationInfo: true})})
	}
	if !o.waits() {
		delete(b.a.providers.waiting, o.key())
		b.changes = append(b.changes, record.Op{Key: o.key()})
	}
	b.note(o)
}

// recoverWaiting continues to wait for an operation's provider.
func (a *Agent) recoverWaiting(o *operation) {
	info, _ := decode[mesos.Offer_Operation]("operation", "", o.Info)
	c, _ := conversion.Of(info) // both have worked before
	o.conversion, o.named = c.Unallocate(), info.GetId() != nil
	a.providers.waiting[o.key()] = o
}
