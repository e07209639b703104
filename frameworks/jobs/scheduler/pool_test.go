package scheduler

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A team with the parent role can copy a reservation's label to a reservation of its own. The master offers that
// reservation to the child role too, so the label alone doesn't show who owns a reservation.
func TestReservationOfAnotherRoleIsNotOurs(t *testing.T) {
	t.Parallel()
	disk := func(role string, size resource.Scalar) resource.Resource {
		return resource.Resource{Name: "disk", Kind: resource.KindScalar, Scalar: size, Reservations: []resource.Reservation{{
			Type: resource.Dynamic, Role: role, Labels: []resource.Label{{Key: reservationLabel, Value: "db.1", HasValue: true}},
		}}}
	}
	offered, err := resource.New(disk("eng/web", 10), disk("eng", 1))
	if err != nil {
		t.Fatal(err)
	}
	team, own := &Team{Role: "eng/web"}, fleet.Pool{Role: "eng/web", Reservation: "db.1"}
	if got := team.inPool(offered, own); got.Amount("disk") != 10 {
		t.Errorf("the reservation has %v", got)
	}
	if _, found := team.stock(offered, offered, nil)[own]; !found {
		t.Error("the reservation isn't in the stock")
	}
}
