package provider

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// listener is an agent that also calls a function with each status.
type listener struct {
	*rig
	heard func()
}

func (l listener) Post(e agent.Event) {
	if _, ok := e.(agent.ProviderStatus); ok {
		l.heard()
	}
	l.rig.Post(e)
}

// question returns an event that the provider replies to immediately.
func question() *resourceprovider.Event {
	return &resourceprovider.Event{
		Type:                resourceprovider.Event_RECONCILE_OPERATIONS.Enum(),
		ReconcileOperations: &resourceprovider.Event_ReconcileOperations{OperationUuids: []*mesos.UUID{newUUID()}},
	}
}

// stall makes the provider's events wait until resume is called. Each status then adds the state that is on disk to versions.
func (r *rig) stall() (events chan *resourceprovider.Event, versions map[string]bool, resume func()) {
	r.m.Close()
	r.open()
	info, versions, busy := r.reported().Info, map[string]bool{}, make(chan struct{})
	r.m.Agent = listener{r, func() {
		<-busy
		files, _ := filepath.Glob(filepath.Join(r.dir, "providers", stateFolder, "*"))
		saved, _ := os.ReadFile(files[0])
		versions[string(saved)] = true
	}}
	r.m.Start()
	synctest.Wait()
	events = r.m.Subscription(info.GetId().GetValue()).Events
	events <- question()
	synctest.Wait()
	return events, versions, func() { close(busy) }
}

// Waiting operations are saved together, before any of them is reported. So the launches behind them don't wait long.
func TestWaitingOperationsAreSavedTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		events, versions, resume := r.stall()
		all, err := resource.New(r.volume("huge"))
		r.must(err)
		var created []string
		for range 20 {
			uuid, version, list := newUUID(), &mesos.UUID{Value: r.reported().Version}, wire.ToMesos(all, refined)
			for _, op := range []*resourceprovider.Event_ApplyOperation{
				{OperationUuid: newUUID(), Info: &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: list}}},
				{OperationUuid: uuid, Info: &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: list}}},
			} {
				op.ResourceVersionUuid = version
				events <- &resourceprovider.Event{Type: resourceprovider.Event_APPLY_OPERATION.Enum(), ApplyOperation: op}
			}
			created = append(created, string(uuid.GetValue()))
		}
		resume()
		r.expect(mesos.OperationState_OPERATION_FINISHED, created...)
		if len(versions) != 2 {
			t.Errorf("the agent saw %d saved states, want one from before the operations and one from after", len(versions))
		}
	})
}

// Operations that need the driver are saved in batches, too.
func TestWaitingDiskOperationsAreSavedTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		events, versions, resume := r.stall()
		release := r.hold("create")
		pool, err := resource.New(r.pool())
		r.must(err)
		var created []string
		for range 4 {
			op := &resourceprovider.Event_ApplyOperation{
				OperationUuid: newUUID(), ResourceVersionUuid: &mesos.UUID{Value: r.reported().Version},
				Info: &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: creation(wire.ToMesos(pool, refined)[0])},
			}
			created = append(created, string(op.GetOperationUuid().GetValue()))
			events <- &resourceprovider.Event{Type: resourceprovider.Event_APPLY_OPERATION.Enum(), ApplyOperation: op}
			events <- question()
		}
		resume()
		synctest.Wait()
		events <- question()
		if synctest.Wait(); len(versions) != 2 {
			t.Errorf("the agent saw %d saved states, want one from before the operations and one from after", len(versions))
		}
		release()
		r.expect(mesos.OperationState_OPERATION_FINISHED, created...)
	})
}
