package provider

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// largestSpace returns reserved space with as many labels as an operation can have.
func (r *rig) largestSpace(role string) resource.Resource {
	space := r.disk("")
	space.Disk.Source = &resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"}
	space.Reservations[0].Role, space.Reservations[0].Labels = role, slices.Repeat([]resource.Label{{Key: "k"}}, 1000)
	for last := &space.Reservations[0].Labels[999]; ; last.Key += strings.Repeat("k", 64) { // one more part
		all, err := resource.New(space)
		r.must(err)
		if conversion.Parts(wire.ToMesos(all, refined)) == conversion.MaxParts {
			return space
		}
	}
}

// A disk's description is longer than that of its source, so it can be too large for an operation. The provider must still report it.
func TestLabelsDoNotStopTheProvider(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.m.Close()
		space := r.largestSpace("mallory")
		s, err := r.m.loadStorage(&Subscription{Info: r.reported().Info, m: r.m})
		r.must(err)
		s.total, err = resource.New(space, r.volume("other"))
		r.must(errors.Join(err, s.save()))
		r.restart()
		r.expect(mesos.OperationState_OPERATION_FINISHED, r.operate(mesos.Offer_Operation_CREATE_DISK, space))
		r.restart()
		r.must(r.publish("other"))
	})
}

// An external provider's state has the reservations of many operations.
func TestStateCanHaveTheLabelsOfSeveralOperations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		all, err := resource.New(r.largestSpace("a"), r.largestSpace("b"))
		r.must(err)
		s := &Subscription{Info: r.reported().Info, m: r.m}
		state := &resourceprovider.Call_UpdateState{Resources: wire.ToMesos(all, refined), ResourceVersionUuid: newUUID()}
		_, err = s.readState(state)
		r.must(err)
		state.Resources = slices.Repeat(state.GetResources(), 20)
		if _, err := s.readState(state); err == nil {
			t.Error("a state with 40,000 labels is accepted")
		}
	})
}
