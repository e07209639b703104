package cli

import (
	"slices"
	"strconv"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Ports that were reserved in several calls become one resource, which may not fit into a call.
func TestSplitPortsToFit(t *testing.T) {
	t.Parallel()
	reservation := resource.Reservation{Type: resource.Dynamic, Role: "web"}
	ports := resource.Resource{Name: "ports", Kind: resource.KindRanges}
	for i := range uint64(950) {
		reservation.Labels = append(reservation.Labels, resource.Label{Key: strconv.FormatUint(i, 10)})
		ports.Ranges = append(ports.Ranges, resource.Range{Begin: 2 * i, End: 2 * i})
	}
	ports.Reservations = []resource.Reservation{reservation}
	var found []resource.Resource
	for _, part := range splitToFit(single(ports)) {
		if n := conversion.Parts(refined(part)); n > conversion.MaxParts {
			t.Errorf("a call has %d parts", n)
		}
		found = slices.AppendSeq(found, part.All())
	}
	if sum, err := resource.New(found...); err != nil || len(found) < 2 || !sum.Equal(single(ports)) {
		t.Errorf("the %d calls don't add up to the ports: %v", len(found), err)
	}
}
