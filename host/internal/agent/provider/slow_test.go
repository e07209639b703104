package provider

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// hold makes a call to the driver wait until release is called.
func (r *rig) hold(call string) (release func()) {
	released := make(chan struct{})
	r.held.Store(call, released)
	return func() { close(released) }
}

func (r *rig) pass(ctx context.Context, call string) error {
	held, _ := r.held.Load(call)
	if released, ok := held.(chan struct{}); ok {
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// pool returns 1 MB of the space for new disks.
func (r *rig) pool() resource.Resource {
	return (&storage{Subscription: &Subscription{Info: r.reported().Info}}).raw("fast", volume.Disk{SizeBytes: 1 << 20})
}

func (r *rig) has(id string) bool {
	return slices.ContainsFunc(slices.Collect(r.reported().Total.All()), func(d resource.Resource) bool { return d.Disk.Source.ID == id })
}

func TestSlowDriverDelaysOnlyItsOwnDisk(t *testing.T) {
	t.Parallel()
	for call, start := range map[string]func(r *rig) (operation string){
		"create": func(r *rig) string { return r.operate(mesos.Offer_Operation_CREATE_DISK, r.pool()) },
		"delete huge": func(r *rig) string {
			r.operate(mesos.Offer_Operation_DESTROY, r.volume("huge"))
			r.emptying <- nil
			return r.operate(mesos.Offer_Operation_DESTROY_DISK, r.disk("huge"))
		},
		"mount huge": func(r *rig) string {
			go r.publish("huge") //nolint:errcheck // the volume is destroyed meanwhile
			synctest.Wait()
			go func() { r.emptying <- nil }()
			return r.operate(mesos.Offer_Operation_DESTROY, r.volume("huge"))
		},
		"list": func(*rig) string {
			time.Sleep(31 * time.Second)
			return ""
		},
	} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				release := r.hold(call)
				slow, begun := start(r), time.Now()
				if err := r.publish("other"); err != nil || time.Since(begun) > 0 {
					t.Errorf("another disk is published after %v: %v", time.Since(begun), err)
				}
				if release(); slow != "" {
					r.expect(mesos.OperationState_OPERATION_FINISHED, slow)
				}
			})
		})
	}
}

// The driver lists a disk before it has finished creating it. That disk must not be offered to anybody else.
func TestDisksInTheMakingSurviveRestarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		release := r.hold("create")
		first, second := r.operate(mesos.Offer_Operation_CREATE_DISK, r.pool()), r.operate(mesos.Offer_Operation_CREATE_DISK, r.pool())
		r.restart()
		time.Sleep(time.Minute)
		if r.expect(mesos.OperationState_OPERATION_PENDING, first, second); r.has(diskName(first)) {
			t.Error("an unfinished disk is offered")
		}
		release()
		r.expect(mesos.OperationState_OPERATION_FINISHED, first, second)
		if r.restart(); !r.has(diskName(first)) || !r.has(diskName(second)) {
			t.Errorf("the provider has %v", r.reported().Total)
		}
	})
}

// A tenant can't get large disks by asking for tiny ones.
func TestDiskThatIsRoundedUpTooFarIsDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		create := func(smallest uint64) string {
			r.mu.Lock()
			r.smallest = smallest
			r.mu.Unlock()
			return r.operate(mesos.Offer_Operation_CREATE_DISK, r.pool())
		}
		r.expect(mesos.OperationState_OPERATION_FINISHED, create(4<<20))
		created := r.hold("create")
		tooLarge := create(1 << 30)
		deleted := r.hold("delete " + diskName(tooLarge))
		created()
		r.expect(0, tooLarge) // no status yet
		deleted()
		r.expect(mesos.OperationState_OPERATION_FAILED, tooLarge)
	})
}

func diskName(operation string) string {
	return "mezzo-" + keyOf(&resourceprovider.Event_ApplyOperation{OperationUuid: &mesos.UUID{Value: []byte(operation)}})
}

func TestOperationOfAnEarlierReleaseIsFinished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.m.Close()
		s, err := r.m.loadStorage(&Subscription{Info: r.reported().Info, m: r.m})
		r.must(err)
		all, err := resource.New(r.pool())
		op := &resourceprovider.Event_ApplyOperation{OperationUuid: newUUID(), ResourceVersionUuid: newUUID(), Info: &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: creation(wire.ToMesos(all, refined)[0]),
		}}
		begun, unwritten := proto.Marshal(op)
		s.state.Begun = begun
		r.must(cmp.Or(errors.Join(err, unwritten), s.save()))
		r.restart()
		r.expect(mesos.OperationState_OPERATION_FINISHED, string(op.GetOperationUuid().GetValue()))
	})
}

func creation(source *mesos.Resource) *mesos.Offer_Operation_CreateDisk {
	op := &mesos.Offer_Operation_CreateDisk{Source: source, TargetType: mesos.Resource_DiskInfo_Source_MOUNT.Enum()}
	if source.GetDisk().GetSource().GetProfile() == "" {
		op.TargetProfile = new("fast")
	}
	return op
}
