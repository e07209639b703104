package provider

import (
	"errors"
	"testing"
	"testing/synctest"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// A reservation keeps an existing disk in the total after the plugin has stopped offering it. The tenant must not be able to use it.
func TestWithdrawnDiskCannotBeTakenOver(t *testing.T) {
	t.Parallel()
	for _, kind := range []mesos.Offer_Operation_Type{mesos.Offer_Operation_CREATE_DISK, mesos.Offer_Operation_DESTROY_DISK} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.m.Close()
			reserved := r.disk("old")
			reserved.Disk.Source = &resource.DiskSource{Type: resource.DiskRaw, ID: "old"}
			s, err := r.m.loadStorage(&Subscription{Info: r.reported().Info, m: r.m})
			r.must(err)
			s.total, err = resource.New(reserved)
			r.must(errors.Join(err, s.save()))
			r.restart()
			r.expect(mesos.OperationState_OPERATION_FAILED, r.operate(kind, reserved))
			r.mu.Lock()
			r.created = []volume.Disk{{ID: "old"}}
			r.mu.Unlock()
			r.expect(mesos.OperationState_OPERATION_FINISHED, r.operate(kind, reserved))
		})
	}
}
