package provider

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// rig is the agent and the driver of a provider. That has the disks "huge" and "other", each with a volume.
type rig struct {
	t        *testing.T
	m        *Manager
	dir      string
	emptying chan error // each attempt to empty a disk waits for its result
	held     sync.Map   // see hold

	mu       sync.Mutex
	provider agent.Provider
	statuses map[string]agent.ProviderStatus
	space    uint64
	smallest uint64 // the driver rounds disks up to this size
	created  []volume.Disk
}

func (r *rig) State() *agent.State { return nil }

func (r *rig) Post(e agent.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e := e.(type) {
	case agent.ProviderChanged:
		r.provider = e.Provider
		clear(r.statuses)
		for _, s := range e.Operations {
			r.statuses[string(s.Operation)] = s
		}
	case agent.ProviderStatus:
		r.statuses[string(e.Operation)] = e
	}
}

// reported returns what the provider last told the agent.
func (r *rig) reported() agent.Provider {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.provider
}

// ListStorage has more space each time, so each refresh changes the version.
func (r *rig) ListStorage(ctx context.Context, _ volume.ListStorageRequest) (volume.Storage, error) {
	err := r.pass(ctx, "list")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.space += 2 << 20
	return volume.Storage{Pools: []volume.Pool{{Profile: "fast", SizeBytes: r.space}}, Disks: r.created}, err
}

func (r *rig) CreateDisk(ctx context.Context, c volume.CreateDiskRequest) (volume.Disk, error) {
	c.Disk.ID = c.Name
	r.mu.Lock()
	c.Disk.SizeBytes = max(c.Disk.SizeBytes, r.smallest)
	r.created = append(r.created, c.Disk)
	r.mu.Unlock()
	return c.Disk, r.pass(ctx, "create")
}

func (r *rig) DeleteDisk(ctx context.Context, d volume.DeleteDiskRequest) error {
	return r.pass(ctx, "delete "+d.ID)
}
func (r *rig) Unmount(context.Context, string) error { return nil }
func (r *rig) Mount(ctx context.Context, m volume.MountRequest) (string, error) {
	return filepath.Join(r.dir, m.Name), r.pass(ctx, "mount "+m.Name)
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir(), emptying: make(chan error), statuses: map[string]agent.ProviderStatus{}}
	r.must(errors.Join(os.MkdirAll(filepath.Join(r.dir, "huge", "data"), 0o700), os.Mkdir(filepath.Join(r.dir, "other"), 0o700)))
	r.open()
	r.must(r.m.Configure(&mesos.ResourceProviderInfo{
		Type: new(StorageType), Name: new("test"), Storage: &mesos.ResourceProviderInfo_Storage{Plugin: &mesos.CSIPluginInfo{Type: new("driver"), Name: new("")}},
	}, false))
	synctest.Wait()
	r.m.Close()
	s, err := r.m.loadStorage(&Subscription{Info: r.reported().Info, m: r.m})
	r.must(err)
	s.total, err = resource.New(r.volume("huge"), r.volume("other"))
	r.must(errors.Join(err, s.save()))
	r.restart()
	t.Cleanup(func() {
		close(r.emptying)
		r.m.Close()
	})
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) open() {
	m, err := Open(Config{Agent: r, WorkDir: r.dir, Disks: func(string) (Disks, error) { return r, nil }, Log: slog.New(slog.DiscardHandler)})
	r.must(err)
	empty := m.empty
	r.m, m.empty = m, func(ctx context.Context, f persistent.Folder) error {
		if err := <-r.emptying; err != nil {
			return err
		}
		return empty(ctx, f)
	}
}

func (r *rig) restart() {
	r.m.Close()
	r.open()
	r.m.Start()
	synctest.Wait()
}

func (r *rig) disk(id string) resource.Resource {
	return resource.Resource{
		Name: "disk", Scalar: 1000, Provider: r.reported().Info.GetId().GetValue(), Reservations: []resource.Reservation{{Type: resource.Dynamic, Role: "db"}},
		Disk: &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskMount, Root: "mounts", ID: id}},
	}
}

func (r *rig) volume(id string) resource.Resource {
	v := r.disk(id)
	v.Disk.Persistence, v.Disk.Volume = &resource.Persistence{ID: id}, &resource.Volume{ContainerPath: "data"}
	return v
}

// operate sends an operation, and returns its UUID.
func (r *rig) operate(kind mesos.Offer_Operation_Type, on resource.Resource) string {
	synctest.Wait() // a refresh in progress would change the version
	all, err := resource.New(on)
	r.must(err)
	list, op, uuid := wire.ToMesos(all, refined), &mesos.Offer_Operation{Type: &kind}, newUUID()
	switch kind {
	case mesos.Offer_Operation_CREATE:
		op.Create = &mesos.Offer_Operation_Create{Volumes: list}
	case mesos.Offer_Operation_DESTROY:
		op.Destroy = &mesos.Offer_Operation_Destroy{Volumes: list}
	case mesos.Offer_Operation_CREATE_DISK:
		op.CreateDisk = creation(list[0])
	default:
		op.DestroyDisk = &mesos.Offer_Operation_DestroyDisk{Source: list[0]}
	}
	r.m.Send(agent.SendProvider{ID: on.Provider, Event: &resourceprovider.Event{
		Type:           resourceprovider.Event_APPLY_OPERATION.Enum(),
		ApplyOperation: &resourceprovider.Event_ApplyOperation{Info: op, OperationUuid: uuid, ResourceVersionUuid: &mesos.UUID{Value: r.reported().Version}},
	}})
	synctest.Wait()
	return string(uuid.GetValue())
}

func (r *rig) expect(want mesos.OperationState, operations ...string) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := slices.IndexFunc(operations, func(o string) bool { return r.statuses[o].State != want }); n >= 0 {
		r.t.Fatalf("operation %d is %+v, want %s", n, r.statuses[operations[n]], want)
	}
}

func (r *rig) publish(id string) error {
	ctx, stop := context.WithTimeout(r.t.Context(), time.Minute)
	defer stop()
	return r.m.Publish(ctx, r.volume(id))
}

func TestEmptyingDelaysOnlyItsOwnDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		first := r.operate(mesos.Offer_Operation_DESTROY, r.volume("huge"))
		r.must(r.publish("other"))
		r.expect(mesos.OperationState_OPERATION_FINISHED, r.operate(mesos.Offer_Operation_CREATE, r.volume("huge")))
		second := r.operate(mesos.Offer_Operation_DESTROY, r.volume("huge"))
		last := r.operate(mesos.Offer_Operation_DESTROY_DISK, r.disk("huge"))
		time.Sleep(time.Minute)
		r.expect(mesos.OperationState_OPERATION_PENDING, first, second, last)
		r.emptying <- nil
		r.expect(mesos.OperationState_OPERATION_FINISHED, first, second, last)
	})
}

func TestNobodyGetsTheDataOfADestroyedVolume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		destruction := r.operate(mesos.Offer_Operation_DESTROY, r.volume("huge"))
		r.operate(mesos.Offer_Operation_CREATE, r.volume("huge"))
		r.emptying <- errors.New("the disk is busy")
		synctest.Wait()
		r.restart()
		r.expect(mesos.OperationState_OPERATION_PENDING, destruction)
		r.emptying <- errors.New("the disk is still busy")
		if err := r.publish("huge"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("publishing a disk with old data: %v", err)
		}
		time.AfterFunc(time.Second, func() { r.emptying <- nil })
		r.must(r.publish("huge"))
		r.expect(mesos.OperationState_OPERATION_FINISHED, destruction)
		if left, err := os.ReadDir(filepath.Join(r.dir, "huge")); err != nil || len(left) > 0 {
			t.Errorf("the disk has %v: %v", left, err)
		}
	})
}
