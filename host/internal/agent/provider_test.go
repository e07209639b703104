package agent

import (
	"fmt"
	"slices"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// A tenant can't hide the disks of others by reusing a volume's ID while their provider is away.
func TestProviderWithTakenVolumeID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(ResourcesChanged{Total: parse(t, "disk:1000")})
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Resources: wire.ToMesos(dynamic(t, "disk:1", "eng"), wire.Format{RefinedReservations: true}),
	}})
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: volumesOf(t, "mallory", 1)}})

	volume := func(role string) resource.Resource {
		return resource.Resource{
			Name: "disk", Scalar: 1000, Provider: "p", Reservations: []resource.Reservation{{Type: resource.Dynamic, Role: role}},
			Disk: &resource.Disk{Persistence: &resource.Persistence{ID: "0"}, Source: &resource.DiskSource{Type: resource.DiskMount, Root: "/mnt", ID: role}},
		}
	}
	provided, err := resource.New(volume("eng"), volume("shop"))
	if err != nil {
		t.Fatal(err)
	}
	r.step(ProviderChanged{Provider: Provider{Info: &mesos.ResourceProviderInfo{
		Id: &mesos.ResourceProviderID{Value: new("p")}, Type: new("test"), Name: new("p"),
	}, Total: provided}})
	if got := r.a.State().Total.Intersect(provided); !got.Equal(provided.ReservedTo("shop")) {
		t.Errorf("the agent has %s of the provider's disks", got)
	}
}

// On a full disk, a provider gets neither an operation nor an acknowledgement that isn't saved.
func TestProviderOnFullDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	raw, err := resource.New(resource.Resource{Name: "disk", Scalar: 1000, Provider: "p", Disk: &resource.Disk{
		Source: &resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	r.step(ProviderChanged{Provider: Provider{Info: &mesos.ResourceProviderInfo{
		Id: &mesos.ResourceProviderID{Value: new("p")}, Type: new("test"), Name: new("p"),
	}, Total: raw}})
	mustFailQuietly := func() {
		t.Helper()
		id, _ := saving(t, r.did)
		r.step(Synced{ID: id, Full: true})
		tells := slices.ContainsFunc(r.did, func(e Effect) bool { _, is := e.(SendProvider); return is })
		if got := ends(r.did); tells || !slices.Equal(got, []string{"OPERATION_FAILED"}) || !r.a.State().Total.Contains(raw) || len(r.a.providers.waiting) > 0 {
			t.Errorf("the agent reports %v, has %s, and does %v", got, r.a.State().Total, describeAll(r.did))
		}
	}
	reserved, err := raw.PushReservation(resource.Reservation{Type: resource.Dynamic, Role: "eng"})
	if err != nil {
		t.Fatal(err)
	}
	r.say(reserveMessage(t, "reserve", "", reserved, r.a.link.totals))
	mustFailQuietly()
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
		Source: wire.ToMesos(raw, wire.Format{RefinedReservations: true})[0], TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
	}})
	r.step(ProviderStatus{Provider: "p", Operation: []byte("op"), Status: []byte("end"), State: mesos.OperationState_OPERATION_FAILED})
	mustFailQuietly()
}

// The master counts a disk's source toward quotas until the operation ends. So it must learn about the disk before that.
func TestNewDiskIsReportedBeforeItsOperation(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	disk := func(source resource.DiskSource) resource.Resources {
		all, err := resource.New(resource.Resource{Name: "disk", Scalar: 1000, Provider: "p", Disk: &resource.Disk{Source: &source}})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	raw, made := disk(resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"}), disk(resource.DiskSource{Type: resource.DiskBlock, ID: "new"})
	r.step(ProviderChanged{Provider: Provider{Info: &mesos.ResourceProviderInfo{
		Id: &mesos.ResourceProviderID{Value: new("p")}, Type: new("test"), Name: new("p"),
	}, Total: raw}})
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
		Source: wire.ToMesos(raw, wire.Format{RefinedReservations: true})[0], TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
	}})
	r.step(ProviderStatus{Provider: "p", Operation: []byte("op"), State: mesos.OperationState_OPERATION_FINISHED, Converted: made})
	id, _ := saving(t, r.did)
	r.step(Synced{ID: id})
	end := slices.IndexFunc(r.did, func(e Effect) bool { return len(ends([]Effect{e})) > 0 })
	if end < 0 || len(told(t, r.did[:end])) != 1 {
		t.Errorf("the agent does %v", describeAll(r.did))
	}
}

// The master counts reserved space toward quotas while it becomes a disk. So it needs that operation even if it has no ID.
func TestDiskInTheMakingIsRegistered(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	raw, err := resource.New(resource.Resource{
		Name: "disk", Scalar: 1000, Provider: "p", Reservations: []resource.Reservation{{Type: resource.Static, Role: "eng"}},
		Disk: &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	r.step(ProviderChanged{Provider: Provider{Info: &mesos.ResourceProviderInfo{
		Id: &mesos.ResourceProviderID{Value: new("p")}, Type: new("test"), Name: new("p"),
	}, Total: raw}})
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
		Source: wire.ToMesos(raw, wire.Format{RefinedReservations: true})[0], TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
	}})
	r.connect()
	if !slices.ContainsFunc(r.did, func(e Effect) bool {
		sent, is := e.(SendMaster)
		return is && len(sent.Msg.GetRegister().GetOperations()) == 1
	}) {
		t.Errorf("the registration lacks the operation: %v", describeAll(r.did))
	}
}

// If a tenant's operations never end, other tenants still have room for theirs.
func TestWaitingOperationsAreShared(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	raw := resource.Resource{Name: "disk", Scalar: 1_000_000, Provider: "p", Disk: &resource.Disk{
		Source: &resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"},
	}}
	total, err := resource.New(raw)
	if err != nil {
		t.Fatal(err)
	}
	r.step(ProviderChanged{Provider: Provider{Info: &mesos.ResourceProviderInfo{
		Id: &mesos.ResourceProviderID{Value: new("p")}, Type: new("test"), Name: new("p"),
	}, Total: total}})
	raw.Scalar, raw.Reservations = 1000, []resource.Reservation{{Type: resource.Dynamic, Role: "eng"}}
	piece, err := resource.New(raw)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int{400, 80, 16} {
		got := 0
		for ; ; got++ {
			m := reserveMessage(t, fmt.Sprint(i, "-", got), "", piece, r.a.link.totals)
			m.GetApplyOperation().Operation.Principal = fmt.Sprint("tenant", i)
			if r.say(m); slices.Contains(ends(r.did), "OPERATION_FAILED") {
				break
			}
			id, _ := saving(t, r.did)
			r.step(Synced{ID: id})
		}
		if got != want {
			t.Errorf("tenant %d has %d operations that wait, want %d", i, got, want)
		}
	}
}

// Neither the master nor a provider has to wait until the agent has handled all of the other's messages.
func TestProvidersTakeTurnsWithOperations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(reserveMessage(t, "first", "", dynamic(t, "cpus:1", "eng"), r.a.link.totals))
	id, _ := saving(t, r.did)
	for range maxOperations {
		r.step(ProviderStatus{Provider: "p", Operation: []byte("unknown")})
	}
	r.say(reserveMessage(t, "second", "", dynamic(t, "cpus:1", "eng"), r.a.link.totals))
	r.step(Synced{ID: id})
	if n, held := r.a.State().ProviderBacklog, len(r.a.link.held); n != maxOperations/2 || held > 0 {
		t.Errorf("%d events of the provider and %d messages of the master still wait, want %d and 0", n, held, maxOperations/2)
	}
}
