package provider

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/conversion"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// storage is a running storage provider. It handles one event at a time.
type storage struct {
	*Subscription
	disks    Disks
	state    storageState
	total    resource.Resources
	version  []byte
	emptying emptying
}

// storageState is what a storage provider has on disk. Messages are encoded, and operations are found by their UUIDs in hex.
type storageState struct {
	// Total is a mesos.v1.Offer.Operation.Reserve.
	Total []byte `json:"total"`
	// Begun is the APPLY_OPERATION event of an operation that must be repeated after a crash.
	Begun []byte `json:"begun,omitempty"`
	// Ended has the statuses that the agent hasn't acknowledged.
	Ended map[string][]byte `json:"ended"`
	// Capabilities say how to mount disks, by their IDs.
	Capabilities map[string]volume.Capability `json:"capabilities"`
	// Emptying has the disks that may still have the data of destroyed volumes, by their IDs, and the operations that wait for each.
	Emptying map[string][]string `json:"emptying,omitempty"`
}

func (m *Manager) loadStorage(sub *Subscription) (s *storage, err error) {
	s = &storage{Subscription: sub, emptying: emptying{running: map[string]bool{}, results: make(chan emptied)}}
	var found bool
	if s.state, found, err = m.states.Load(stateFolder, s.id()); !found {
		s.state = storageState{Ended: map[string][]byte{}, Capabilities: map[string]volume.Capability{}}
	}
	if s.state.Emptying == nil {
		s.state.Emptying = map[string][]string{}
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

// runStorage runs a storage provider until ctx ends, or it can't continue.
func (m *Manager) runStorage(ctx context.Context, info *mesos.ResourceProviderInfo) error {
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
	if s.state.Begun != nil {
		var begun resourceprovider.Event_ApplyOperation
		if err := proto.Unmarshal(s.state.Begun, &begun); err != nil {
			return err
		}
		if _, err := s.carryOut(ctx, &begun); err != nil {
			return err
		}
	}
	return s.serve(ctx)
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
		s.emptying.workers.Wait() // one that outlived the provider could delete the data of the next volume
	}()
	look := time.NewTimer(0)
	err := s.report()
	for err == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-look.C:
			s.startEmptying(ctx)
			err = s.refresh(ctx)
			look.Reset(interval)
		case e := <-s.emptying.results:
			err = s.endEmptying(ctx, e)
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
	for _, op := range s.emptying.destructions {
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
		s.publishWhenEmpty(ctx, e.GetPublishResources())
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

func (s *storage) apply(ctx context.Context, op *resourceprovider.Event_ApplyOperation) error {
	if !bytes.Equal(op.GetResourceVersionUuid().GetValue(), s.version) {
		s.count(op, mesos.OperationState_OPERATION_DROPPED)
		s.drop(op.GetOperationUuid(), "The resource provider's resources have changed in the meantime")
		return nil
	}
	return s.begin(ctx, op)
}

func (s *storage) begin(ctx context.Context, op *resourceprovider.Event_ApplyOperation) (err error) {
	if d := op.GetInfo().GetDestroyDisk(); d != nil && s.needsEmptying(d.GetSource()) {
		s.emptying.destructions = append(s.emptying.destructions, op)
		return nil
	}
	if s.state.Begun, err = proto.Marshal(op); err != nil {
		return err
	}
	if err := s.save(); err != nil {
		return err
	}
	m, err := s.carryOut(ctx, op)
	if err != nil {
		return err
	}
	if m.GetState() != mesos.OperationState_OPERATION_FINISHED && op.GetInfo().GetCreateDisk() == nil && op.GetInfo().GetDestroyDisk() == nil {
		return s.report() // the agent has counted on the result
	}
	if s.awaitsEmptying(keyOf(op)) {
		s.startEmptying(ctx)
		return nil
	}
	return s.postEnd(keyOf(op))
}

// carryOut ends an operation that has begun, and saves how. While it's unknown whether the driver has acted, it tries again.
func (s *storage) carryOut(ctx context.Context, op *resourceprovider.Event_ApplyOperation) (*mesos.OperationStatus, error) {
	key := keyOf(op)
	made, err := s.convert(ctx, key, op.GetInfo())
	for pause := (backoff.Backoff{First: time.Second, Last: 30 * time.Second}); err != nil && !sdk.CodeOf(err).Final() && pause.Wait(ctx) == nil; {
		s.m.Log.Warn("storage driver unavailable; trying again", "name", s.Info.GetName(), "error", err)
		made, err = s.convert(ctx, key, op.GetInfo())
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	status := &mesos.OperationStatus{State: mesos.OperationState_OPERATION_FINISHED.Enum(), Uuid: newUUID(), ConvertedResources: wire.ToMesos(made, refined)}
	if err != nil {
		status.State, status.Message = mesos.OperationState_OPERATION_FAILED.Enum(), new(err.Error())
	}
	if s.state.Ended[key], err = proto.Marshal(status); err != nil {
		return nil, err
	}
	s.state.Begun = nil
	if !s.awaitsEmptying(key) {
		s.count(op, status.GetState())
	}
	return status, s.save()
}

func (s *storage) count(op *resourceprovider.Event_ApplyOperation, end mesos.OperationState) {
	s.m.countersOf(s.id()).add(operationMetric(op.GetInfo().GetType(), end), 1)
}

// convert changes the disks and the total, and returns what the operation has made. It can be repeated until that is saved.
func (s *storage) convert(ctx context.Context, key string, op *mesos.Offer_Operation) (made resource.Resources, err error) {
	c, err := conversion.Of(op)
	if err == nil {
		_, err = c.Unallocate().Apply(s.total)
	}
	for r := range c.From.All() {
		switch {
		case err != nil:
		case op.GetType() == mesos.Offer_Operation_CREATE_DISK:
			c.To, err = s.createDisk(ctx, "mezzo-"+key, r, op.GetCreateDisk())
		case op.GetType() == mesos.Offer_Operation_DESTROY_DISK:
			c.To, err = s.destroyDisk(ctx, r)
		case op.GetType() == mesos.Offer_Operation_DESTROY && !s.emptying.running[r.Disk.Source.ID]: // refuse it if the disk can't be reached
			err = s.mount(ctx, r, s.state.Capabilities[r.Disk.Source.ID])
		}
	}
	total, overflow := c.Unallocate().Apply(s.total)
	if err = cmp.Or(err, overflow); err != nil {
		return made, err
	}
	s.total = total
	if op.GetType() == mesos.Offer_Operation_DESTROY {
		for r := range c.From.All() {
			s.state.Emptying[r.Disk.Source.ID] = append(s.state.Emptying[r.Disk.Source.ID], key)
		}
	}
	return c.To, nil
}
