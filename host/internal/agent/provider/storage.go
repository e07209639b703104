package provider

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// storage is a running storage provider. One goroutine handles its events.
type storage struct {
	*Subscription
	disks   Disks
	state   storageState
	total   resource.Resources
	version []byte
	workers workers
}

// storageState is what a storage provider has on disk. Messages are encoded, and operations are found by their UUIDs in hex.
type storageState struct {
	// Total is a mesos.v1.Offer.Operation.Reserve.
	Total []byte `json:"total"`
	// Running has the APPLY_OPERATION events of the operations that need the driver. They're repeated after a crash.
	Running map[string][]byte `json:"running,omitempty"`
	// Begun is an APPLY_OPERATION event that an earlier release saved. Its operation can be of any type.
	Begun []byte `json:"begun,omitempty"`
	// Ended has the statuses that the agent hasn't acknowledged.
	Ended map[string][]byte `json:"ended"`
	// Capabilities say how to mount disks, by their IDs.
	Capabilities map[string]volume.Capability `json:"capabilities"`
	// Emptying has the disks that may still have the data of destroyed volumes, by their IDs, and the operations that wait for each.
	Emptying map[string][]string `json:"emptying,omitempty"`
}

func (m *Manager) loadStorage(sub *Subscription) (s *storage, err error) {
	s = &storage{Subscription: sub, workers: workers{
		results: make(chan func() error), busy: map[string]bool{}, publishes: map[string][]*resourceprovider.Event_PublishResources{},
	}}
	var found bool
	if s.state, found, err = m.states.Load(stateFolder, s.id()); !found {
		s.state = storageState{Ended: map[string][]byte{}, Capabilities: map[string]volume.Capability{}}
	}
	if s.state.Emptying == nil {
		s.state.Emptying = map[string][]string{}
	}
	if s.state.Running == nil {
		s.state.Running = map[string][]byte{}
	}
	var all mesos.Offer_Operation_Reserve
	if err = cmp.Or(err, proto.Unmarshal(s.state.Total, &all)); err != nil {
		return nil, err
	}
	s.total, err = wire.FromMesos(all.GetResources())
	return s, err
}

var refined = wire.Format{RefinedReservations: true, AllocationInfo: true}

func (s *storage) save() (err error) {
	if s.state.Total, err = proto.Marshal(&mesos.Offer_Operation_Reserve{Resources: wire.ToMesos(s.total, refined)}); err != nil {
		return err
	}
	return s.m.states.Save(stateFolder, s.id(), s.state)
}

// runStorage runs a storage provider until ctx ends, or it can't continue. It calls started once it has its state and its driver.
func (m *Manager) runStorage(ctx context.Context, info *mesos.ResourceProviderInfo, started func()) error {
	sub, err := m.subscribe(info)
	if err != nil {
		return err
	}
	defer sub.Close()
	s, err := m.loadStorage(sub)
	if err != nil {
		return err
	}
	disks, err := m.Disks(driverOf(info))
	if err != nil {
		return err
	}
	s.disks = countedDisks{disks, m.countersOf(s.id())}
	started()
	return s.serve(ctx)
}

// repeat resumes the operations that were in progress when the provider stopped.
func (s *storage) repeat(ctx context.Context) error {
	all := slices.Collect(maps.Values(s.state.Running))
	if s.state.Begun != nil {
		all, s.state.Begun = slices.Insert(all, 0, s.state.Begun), nil // first, or a save would lose it
	}
	for _, encoded := range all {
		op := &resourceprovider.Event_ApplyOperation{}
		err := proto.Unmarshal(encoded, op)
		if err == nil && needsDriver(op) {
			err = s.start(ctx, op)
		} else if err == nil {
			c, refusal := s.check(op)
			_, err = s.end(op, c, refusal)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *storage) serve(ctx context.Context) error {
	interval := 30 * time.Second
	if seconds := s.Info.GetStorage().GetReconciliationIntervalSeconds(); seconds > 0 {
		interval = time.Duration(min(max(seconds, 0.1), 1e6) * float64(time.Second))
	}
	ctx, stop := context.WithCancel(ctx)
	defer func() {
		stop()
		s.Close()
		s.workers.group.Wait() // a worker that outlived the provider could delete the data of the next volume
	}()
	look := time.NewTimer(0)
	err := s.repeat(ctx)
	if err == nil {
		err = s.report()
	}
	for err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-look.C:
			s.startEmptying(ctx)
			s.refresh(ctx)
			look.Reset(interval)
		case then := <-s.workers.results:
			err = then()
		case e, open := <-s.Events:
			if !open {
				return errors.New("too many events were waiting for it")
			}
			err = s.handle(ctx, e)
		}
	}
	return err
}

// report tells the agent everything, with a new version. Operations that are on their way are dropped.
func (s *storage) report() error {
	s.version = newUUID().GetValue()
	e := agent.ProviderChanged{Provider: agent.Provider{Info: s.Info, Total: s.total, Version: s.version}}
	for key := range s.state.Ended {
		status, err := s.statusOf(key)
		if err != nil {
			return err
		}
		e.Operations = append(e.Operations, status)
	}
	for key := range s.state.Running {
		uuid, _ := hex.DecodeString(key) // see keyOf
		e.Operations = append(e.Operations, s.pending(uuid))
	}
	for _, op := range s.workers.destructions {
		e.Operations = append(e.Operations, s.pending(op.GetOperationUuid().GetValue()))
	}
	s.post(e)
	return nil
}

// statusOf returns what the agent may know about an operation in Ended.
func (s *storage) statusOf(key string) (none agent.ProviderStatus, _ error) {
	var m mesos.OperationStatus
	uuid, err := hex.DecodeString(key)
	if err = cmp.Or(err, proto.Unmarshal(s.state.Ended[key], &m)); err != nil {
		return none, err
	}
	if s.awaitsEmptying(key) {
		return s.pending(uuid), nil
	}
	return s.readStatus(&mesos.UUID{Value: uuid}, &m)
}

func (s *storage) postEnd(key string) error {
	status, err := s.statusOf(key)
	if err == nil {
		s.post(status)
	}
	return err
}

func keyOf(op *resourceprovider.Event_ApplyOperation) string {
	return hex.EncodeToString(op.GetOperationUuid().GetValue())
}

func (s *storage) handle(ctx context.Context, e *resourceprovider.Event) error {
	switch e.GetType() {
	case resourceprovider.Event_APPLY_OPERATION:
		return s.apply(ctx, e.GetApplyOperation())
	case resourceprovider.Event_PUBLISH_RESOURCES:
		s.queuePublish(ctx, e.GetPublishResources())
	case resourceprovider.Event_ACKNOWLEDGE_OPERATION_STATUS: // saved with the next change: a repeat does no harm
		delete(s.state.Ended, hex.EncodeToString(e.GetAcknowledgeOperationStatus().GetOperationUuid().GetValue()))
	case resourceprovider.Event_RECONCILE_OPERATIONS: // the agent has been told of all that have ended, and ignores later statuses
		for _, uuid := range e.GetReconcileOperations().GetOperationUuids() {
			s.drop(uuid, "The resource provider has not received the operation")
		}
	}
	return nil
}

func (s *storage) drop(uuid *mesos.UUID, why string) {
	s.post(agent.ProviderStatus{Provider: s.id(), Operation: uuid.GetValue(), State: mesos.OperationState_OPERATION_DROPPED, Message: why})
}
