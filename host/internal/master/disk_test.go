package master

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// providedDisk returns a provider's disk that is reserved for a role. Without an ID, it's space for new disks.
func providedDisk(t *testing.T, provider, role, id string, mb int) resource.Resources {
	t.Helper()
	source := &resource.DiskSource{Type: resource.DiskRaw, Profile: "fast"}
	if id != "" {
		source.Type, source.ID = resource.DiskBlock, id
	}
	all, err := resource.New(resource.Resource{
		Name: "disk", Scalar: resource.Scalar(mb * 1000), Provider: provider, Disk: &resource.Disk{Source: source},
		Reservations: []resource.Reservation{{Type: resource.Static, Role: role}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// A role's disks leave room for other roles' disks, no matter which providers have them or whether they're finished.
func TestRoomForDisks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ idBytes, least, most int }{
		"in the making": {1, 30, 48},
		"finished":      {maxReserved / 4 * 3, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			_, agent := r.agent("h1")
			a := r.m.editAgent(agent)
			a.Total = sumOf(providedDisk(t, "one", "mallory", strings.Repeat("x", c.idBytes), 1),
				sumOf(providedDisk(t, "two", "mallory", "", 1000), providedDisk(t, "two", "shop", "", 1000)))
			a.Free, a.reported = a.Total, a.Total
			create := func(tenant string) error {
				source := providedDisk(t, "two", tenant, "", 1)
				r.m.budget.Begin()
				return r.m.operate(a, nil, tenant, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
					Source: wire.ToMesos(source, refined)[0], TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
				}}, conversion.Conversion{From: source})
			}
			made, err := 0, create("mallory")
			for ; err == nil; err = create("mallory") {
				made++
			}
			if made < c.least || made > c.most || !strings.Contains(err.Error(), "no room for more disks") {
				t.Errorf("after %d disks: %v", made, err)
			}
			if err := create("shop"); err != nil {
				t.Error(err)
			}
		})
	}
}

// A tenant's disks and volumes count toward a single share of an agent's room, so others can still create disks.
func TestDisksAndVolumesShareTheRoom(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	a := r.m.editAgent(agent)
	space, err := resource.Parse("disk:1000", "mallory")
	if err != nil {
		t.Fatal(err)
	}
	a.Total = sumOf(space, sumOf(providedDisk(t, "one", "mallory", strings.Repeat("x", maxReserved/2), 1), providedDisk(t, "two", "shop", "", 1000)))
	a.Free, a.reported = a.Total, a.Total
	operate := func(tenant string, op *mesos.Offer_Operation) error {
		c, err := conversion.Of(op)
		if err != nil {
			t.Fatal(err)
		}
		r.m.budget.Begin()
		return r.m.operate(a, nil, tenant, op, c)
	}
	for n := 0; err == nil; n++ {
		v := wire.ToMesos(space, refined)[0]
		v.Scalar.Value, v.Disk = new(1.0), &mesos.Resource_DiskInfo{
			Persistence: &mesos.Resource_DiskInfo_Persistence{Id: new(fmt.Sprintf("%0250d", n)), Principal: new("mallory")},
			Volume:      &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("data")},
		}
		err = operate("mallory", &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: []*mesos.Resource{v}}})
	}
	if size := a.Total.Size(); size < maxReserved*2/3 || size > maxReserved*4/5 || !strings.Contains(err.Error(), "no room for more") {
		t.Errorf("with %d bytes in use: %v", size, err)
	}
	if err := operate("shop", &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE_DISK.Enum(), CreateDisk: &mesos.Offer_Operation_CreateDisk{
		Source: wire.ToMesos(providedDisk(t, "two", "shop", "", 1), refined)[0], TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum(),
	}}); err != nil {
		t.Error(err)
	}
}

// Reserved space counts toward its role's quota while it becomes a disk, even for the next master, and even if nobody waits for the result.
func TestDisksInTheMakingCountTowardQuotas(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]diskInTheMaking{
		"with an ID":                            {id: "disk"},
		"without an ID":                         {},
		"framework removed before the failover": {id: "disk", removedBefore: true},
		"framework removed after the failover":  {id: "disk", removedAfter: true},
	} {
		t.Run(name, c.run)
	}
}

type diskInTheMaking struct {
	id                          string
	removedBefore, removedAfter bool
}

func (c diskInTheMaking) run(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("alice"))
	space := providedDisk(t, "one", "eng/web", "", 10)
	source := wire.ToMesos(space, refined)[0]
	r.say(conn, &linkv1.ResourcesChanged{Resources: [][]byte{encode(source)}})
	create := &mesos.Offer_Operation{
		Type:       mesos.Offer_Operation_CREATE_DISK.Enum(),
		CreateDisk: &mesos.Offer_Operation_CreateDisk{Source: source, TargetType: mesos.Resource_DiskInfo_Source_BLOCK.Enum()},
	}
	if c.id != "" {
		create.Id = &mesos.OperationID{Value: &c.id}
	}
	r.mirror.proposed[1] = allocator.Allocation{ID: 1, Framework: id, Agent: agent, Role: "eng/web", Resources: space}
	r.step(Allocations{Generation: 1, Batch: []allocator.Allocation{r.mirror.proposed[1]}})
	r.call(id, stream, acceptingOps([]string{r.m.offersOn.first(agent).ID}, create))
	check := func(when string, want resource.Scalar) {
		t.Helper()
		told, shown := r.mirror.agents[agent].Converting.ReservedTo("eng/web").Amount("disk"), r.m.State().RoleUsage().Roles["eng"].Consumed.Get("disk")
		if told != want || shown != want {
			t.Errorf("%s, the allocator counts %s and readers see %s, want %s", when, told, shown, want)
		}
	}
	op := r.ordered(conn)[0]
	op.Operation.Status = &linkv1.OperationStatus{State: int32(mesos.OperationState_OPERATION_PENDING)}
	teardown := &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()}
	if c.removedBefore {
		r.call(id, stream, teardown)
	}
	check("at first", 10_000)

	r.elect()
	if c.removedBefore { // somebody else has the ID now
		r.subscribe(withID(tenant("bob"), id))
	}
	conn = r.connect("instance-h1")
	reg := registering(agentInfo(agent, "h1"), nil)
	reg.Operations = []*linkv1.Operation{op.GetOperation()}
	r.say(conn, reg)
	if c.removedAfter {
		stream, _ = r.subscribe(withID(tenant("alice"), id))
		r.call(id, stream, teardown)
	}
	check("after a failover", 10_000)

	r.say(conn, operationEnded(op, finished, 1))
	check("after the end", 0)
	if kept := r.m.operationsOn.first(agent); kept != nil && kept.ID == "" {
		t.Error("the master keeps an operation that nobody will acknowledge")
	}
}
