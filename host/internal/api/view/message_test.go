package view

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Tasks can hold tens of thousands of copies of a shared volume. Responses must not grow with them.
func TestSharedVolumeIsListedOnce(t *testing.T) {
	t.Parallel()
	used, err := resource.New(slices.Repeat([]resource.Resource{{
		Name: "disk", Scalar: 1000, Shared: true, Role: "db", Reservations: []resource.Reservation{{Type: resource.Static, Role: "db"}},
		Disk: &resource.Disk{Persistence: &resource.Persistence{ID: "data"}},
	}}, 3)...)
	if err != nil {
		t.Fatal(err)
	}
	v, err := New(t.Context(), &auth.Control{}, auth.Principal{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := v.Resources(t.Context(), used); got.Len() != 1 || used.Len() != 3 {
		t.Errorf("an agent has %s", got)
	}
	if got := slices.Collect(resourceMessages(used)); len(got) != 1 {
		t.Errorf("a framework has %v", got)
	}
}
