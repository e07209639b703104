package conversion

import (
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Otherwise, one reservation could be removed, and the port would be offered to others while a task still has it.
func TestPortCannotBeReservedTwice(t *testing.T) {
	t.Parallel()
	port := func(label string) *mesos.Resource {
		return &mesos.Resource{
			Name: new("ports"), Type: mesos.Value_RANGES.Enum(),
			Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{{Begin: new(uint64(80)), End: new(uint64(80))}}},
			Reservations: []*mesos.Resource_ReservationInfo{{
				Type: mesos.Resource_ReservationInfo_DYNAMIC.Enum(), Role: new("a"), Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: &label}}},
			}},
		}
	}
	c, err := Of(&mesos.Offer_Operation{
		Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: []*mesos.Resource{port("x"), port("y")}},
	})
	if err == nil {
		t.Errorf("%s becomes %s", c.From, c.To)
	}
}
