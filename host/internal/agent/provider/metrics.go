package provider

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// AddMetrics adds Mesos's metrics about subscriptions.
func (m *Manager) AddMetrics(into map[string]float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	into["resource_provider_manager/subscribed"] = float64(len(m.subscriptions))
	into["resource_provider_manager/events/subscribe"] = float64(m.subscribes)
	into["resource_provider_manager/events/disconnect"] = float64(m.disconnects)
}

// AddMetricsOf adds Mesos's metrics about the operations and calls of a storage provider. Other providers have none.
func (m *Manager) AddMetricsOf(info *mesos.ResourceProviderInfo, into map[string]float64) {
	state := m.Agent.State()
	if info.GetType() != StorageType || state == nil {
		return
	}
	id, prefix := info.GetId().GetValue(), "resource_providers/"+nameOf(info)+"/"
	for name, value := range m.countersOf(id).read() {
		into[prefix+name] = value
	}
	for o := range state.Operations() {
		var op mesos.Offer_Operation
		if o.State != uint64(mesos.OperationState_OPERATION_PENDING) || proto.Unmarshal(o.Info, &op) != nil {
			continue
		}
		if c, err := conversion.Of(&op); err == nil && !conversion.OfProvider(c.From, id).IsEmpty() {
			into[prefix+operationMetric(op.GetType(), mesos.OperationState_OPERATION_PENDING)]++
		}
	}
}

// counters are the metrics of a storage provider. They outlast its restarts.
type counters struct {
	mu     sync.Mutex
	values map[string]float64
}

const (
	callsPending   = "csi_plugin/rpcs_pending"
	callsFinished  = "csi_plugin/rpcs_finished"
	callsFailed    = "csi_plugin/rpcs_failed"
	callsCancelled = "csi_plugin/rpcs_cancelled"
)

func newCounters() *counters {
	c := &counters{values: map[string]float64{callsPending: 0, callsFinished: 0, callsFailed: 0, callsCancelled: 0}}
	for _, kind := range []mesos.Offer_Operation_Type{
		mesos.Offer_Operation_RESERVE, mesos.Offer_Operation_UNRESERVE, mesos.Offer_Operation_CREATE, mesos.Offer_Operation_DESTROY,
		mesos.Offer_Operation_CREATE_DISK, mesos.Offer_Operation_DESTROY_DISK,
	} {
		for _, state := range []mesos.OperationState{
			mesos.OperationState_OPERATION_PENDING, mesos.OperationState_OPERATION_FINISHED,
			mesos.OperationState_OPERATION_FAILED, mesos.OperationState_OPERATION_DROPPED,
		} {
			c.values[operationMetric(kind, state)] = 0
		}
	}
	return c
}

func operationMetric(kind mesos.Offer_Operation_Type, state mesos.OperationState) string {
	return strings.ToLower("operations/" + kind.String() + "/" + strings.TrimPrefix(state.String(), "OPERATION_"))
}

func (m *Manager) countersOf(id string) *counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counters[id] == nil {
		m.counters[id] = newCounters()
	}
	return m.counters[id]
}

func (c *counters) add(name string, n float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values[name] += n
}

func (c *counters) read() map[string]float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.values)
}

// countedDisks counts the calls of a provider to its volume plugin.
type countedDisks struct {
	disks    Disks
	counters *counters
}

// begin counts a call as pending. Pass the call's error to the function that it returns.
func (d countedDisks) begin(ctx context.Context) (end func(error) error) {
	d.counters.add(callsPending, 1)
	return func(err error) error {
		d.counters.add(callsPending, -1)
		switch {
		case err == nil:
			d.counters.add(callsFinished, 1)
		case errors.Is(ctx.Err(), context.Canceled):
			d.counters.add(callsCancelled, 1)
		default:
			d.counters.add(callsFailed, 1)
		}
		return err
	}
}

func (d countedDisks) ListStorage(ctx context.Context, r volume.ListStorageRequest) (volume.Storage, error) {
	end := d.begin(ctx)
	found, err := d.disks.ListStorage(ctx, r)
	return found, end(err)
}

func (d countedDisks) CreateDisk(ctx context.Context, r volume.CreateDiskRequest) (volume.Disk, error) {
	end := d.begin(ctx)
	disk, err := d.disks.CreateDisk(ctx, r)
	return disk, end(err)
}

func (d countedDisks) DeleteDisk(ctx context.Context, r volume.DeleteDiskRequest) error {
	end := d.begin(ctx)
	return end(d.disks.DeleteDisk(ctx, r))
}

func (d countedDisks) Mount(ctx context.Context, r volume.MountRequest) (string, error) {
	end := d.begin(ctx)
	path, err := d.disks.Mount(ctx, r)
	return path, end(err)
}

func (d countedDisks) Unmount(ctx context.Context, name string) error {
	end := d.begin(ctx)
	return end(d.disks.Unmount(ctx, name))
}
