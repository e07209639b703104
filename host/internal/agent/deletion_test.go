package agent

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// volumesOf returns some volumes of 1 MB on disk space that is reserved for eng.
func volumesOf(t *testing.T, creator string, count int) []*mesos.Resource {
	t.Helper()
	var all []resource.Resource
	for r := range dynamic(t, "disk:1", "eng").All() {
		for n := range count {
			r.Disk = &resource.Disk{
				Persistence: &resource.Persistence{ID: fmt.Sprint(n), Principal: creator, HasPrincipal: true}, Volume: &resource.Volume{ContainerPath: "data"},
			}
			all = append(all, r)
		}
	}
	volumes, err := resource.New(all...)
	if err != nil {
		t.Fatal(err)
	}
	return wire.ToMesos(volumes, wire.Format{RefinedReservations: true})
}

// unnamed returns the master's message for an operation without an ID.
func (r *rig) unnamed(op *mesos.Offer_Operation) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{
		Operation: &linkv1.Operation{Uuid: []byte("op"), Info: encode(op)}, TotalNumber: r.a.link.totals,
	}}}
}

// applied sends an operation without an ID, and lets the agent save it. It returns the ID of the Sync.
func (r *rig) applied(t *testing.T, op *mesos.Offer_Operation) uint64 {
	t.Helper()
	r.say(r.unnamed(op))
	id, _ := saving(t, r.did)
	r.step(Synced{ID: id})
	return id
}

// A principal can't destroy volumes faster than the agent deletes them. Others don't have to wait for it.
func TestDestroyWaitsForDeletions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(ResourcesChanged{Total: parse(t, "disk:1000")})
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Resources: wire.ToMesos(dynamic(t, "disk:1000", "eng"), wire.Format{RefinedReservations: true}),
	}})
	const each = maxUndeleted / 4
	churn := func(creator string) (sync uint64, reported bool) {
		all := volumesOf(t, creator, each)
		r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: all}})
		sync = r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: all}})
		return sync, len(ends(r.did)) > 0
	}
	var syncs []uint64
	for n := each; n <= maxUndeleted+each; n += each {
		sync, reported := churn("mallory")
		if syncs = append(syncs, sync); reported != (n <= maxUndeleted) {
			t.Fatalf("%d volumes aren't deleted; DESTROY is reported: %t", n, reported)
		}
	}
	if _, reported := churn("shop"); !reported {
		t.Error("another principal's DESTROY isn't reported")
	}
	r.step(VolumesDeleted{Sync: syncs[0]})
	if got := ends(r.did); len(got) != 1 || got[0] != "OPERATION_FINISHED" {
		t.Errorf("after some deletions, the agent reports %v", got)
	}
}

// A volume can grow into the space of one that isn't deleted yet, so the agent must report the growth as a change of its folder.
func TestGrowthIsPassedOn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(ResourcesChanged{Total: parse(t, "disk:1000")})
	volume, space := volumesOf(t, "mallory", 1), wire.ToMesos(dynamic(t, "disk:100", "eng"), wire.Format{RefinedReservations: true})
	for range 2 {
		r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: space}})
	}
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: volume}})
	r.say(r.unnamed(&mesos.Offer_Operation{
		Type: mesos.Offer_Operation_GROW_VOLUME.Enum(), GrowVolume: &mesos.Offer_Operation_GrowVolume{Volume: volume[0], Addition: space[0]},
	}))
	if _, saved := saving(t, r.did); len(saved.Volumes) != 1 || !saved.Volumes[0].Grown || saved.Volumes[0].Creator != "mallory" {
		t.Errorf("the changes of folders are %+v", saved.Volumes)
	}
}
