package conversion

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func parse(text string) resource.Resources {
	all, err := resource.Parse(text, "*")
	if err != nil {
		panic(err)
	}
	return all
}

func push(all resource.Resources, role string) resource.Resources {
	out, err := all.PushReservation(resource.Reservation{Type: resource.Dynamic, Role: role})
	if err != nil {
		panic(err)
	}
	return out
}

func messages(all resource.Resources) []*mesos.Resource {
	return wire.ToMesos(all, wire.Format{RefinedReservations: true})
}

func apply(t *testing.T, all resource.Resources, op *mesos.Offer_Operation) resource.Resources {
	t.Helper()
	c, err := Of(op)
	if err == nil {
		all, err = c.Apply(all)
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestRefinement reserves resources for a role, refines the reservation, and goes back step by step.
func TestRefinement(t *testing.T) {
	t.Parallel()
	all := parse("cpus(eng):4;mem:64") // a static reservation
	part := parse("cpus(eng):1")
	one, two := push(part, "eng/web"), push(push(part, "eng/web"), "eng/web/db")
	for _, step := range []struct {
		op   *mesos.Offer_Operation
		want resource.Resources
	}{
		{&mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: messages(one)}}, one},
		{&mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: messages(two)}}, two},
		{&mesos.Offer_Operation{Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: messages(two)}}, one},
		{&mesos.Offer_Operation{Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: messages(one)}}, resource.Resources{}},
	} {
		all = apply(t, all, step.op)
		if got := all.DynamicallyReserved(); !got.Equal(step.want) {
			t.Errorf("after %s: %s, want %s", step.op.GetType(), got, step.want)
		}
	}
	if _, err := Of(&mesos.Offer_Operation{Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: messages(part)}}); err == nil {
		t.Error("a static reservation can be removed")
	}
}

// An operation with a source can't remove an agent's static reservation along with a dynamic one.
func TestStaticReservationsStay(t *testing.T) {
	t.Parallel()
	op := &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Source: messages(push(parse("cpus(eng):1"), "eng/web")), Resources: messages(push(parse("cpus:1"), "eng/web")),
	}}
	if c, err := Of(op); err == nil {
		t.Errorf("%s becomes %s", c.From, c.To)
	}
}

// The limits on paths apply to a source, too. Otherwise, merging its parts could copy a long path many times.
func TestSourceIsCheckedLikeResources(t *testing.T) {
	t.Parallel()
	source := messages(parse("disk:1"))
	source[0].Disk = &mesos.Resource_DiskInfo{Volume: &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: new("path")}}
	_, err := Of(&mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Source: source, Resources: messages(push(parse("disk:1"), "eng")),
	}})
	if err == nil || err.Error() != "Invalid source: Non-persistent volume not supported" {
		t.Errorf("got error %v", err)
	}
}

// The master's loop doesn't read operations that are too large to succeed.
func TestLargeOperation(t *testing.T) {
	t.Parallel()
	op := &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{}}
	for range 10_000 {
		op.Reserve.Resources = append(op.Reserve.Resources, messages(push(parse("cpus:1"), "eng"))...)
	}
	if _, err := Of(op); err == nil || !strings.Contains(err.Error(), "too many resources") {
		t.Error(err)
	}
	op.Reserve.Resources = messages(push(parse("cpus:1"), "eng"))
	*op.Reserve.Resources[0].Name = strings.Repeat("x", 1<<20)
	if _, err := Of(op); err == nil {
		t.Error("a name of 1 MiB is accepted")
	}
}

// TestRestore checks that reservations never add resources, whatever the machine has left, and that nothing gets lost.
func TestRestore(t *testing.T) {
	t.Parallel()
	machines := []string{"cpus:4;mem:64;ports:[1-9]", "cpus:1;mem:64", "mem:64;ports:[3-4]", "cpus:4;ports:[1-2,5-9]"}
	reserved := []resource.Resources{push(parse("cpus:1"), "a"), push(parse("cpus:2"), "b"), push(parse("ports:[2-3]"), "a"), push(parse("ports:[5-6]"), "b")}
	rapid.Check(t, func(t *rapid.T) {
		machine := parse(rapid.SampledFrom(machines).Draw(t, "machine"))
		var kept resource.Resources
		for _, r := range reserved {
			if rapid.Bool().Draw(t, "reserved") {
				kept, _ = kept.Add(r)
			}
		}
		total := Restore(machine, kept)
		if !total.Flatten().Equal(machine) {
			t.Fatalf("%s with %s is %s", machine, kept, total)
		}
		if got := total.DynamicallyReserved(); !kept.Contains(got) || machine.Contains(kept.Flatten()) && !got.Equal(kept) {
			t.Fatalf("%s with %s has only %s", machine, kept, got)
		}
	})
}

// Policies decide about the reservations that change. An operation without any would need no permission, and still rescind offers.
func TestOperationMustChangeSomething(t *testing.T) {
	t.Parallel()
	same := messages(push(parse("cpus:1"), "eng"))
	if _, err := Of(&mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Source: same, Resources: same}}); err == nil {
		t.Error("the operation is valid")
	}
}
