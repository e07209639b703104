package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A container can listen on thousands of ports that it doesn't have, and the agent keeps the limitation after the container's end.
func TestLimitationHasFewRanges(t *testing.T) {
	t.Parallel()
	var taken resource.Ranges
	for port := uint64(2000); port < 22_000; port += 2 {
		taken = append(taken, resource.Range{Begin: port, End: port})
	}
	ports, err := resource.New(resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: taken})
	if err != nil {
		t.Fatal(err)
	}
	if got := limitation("cni", isolator.Limitation{Resources: ports}).Ranges; cap(got) > 100 || got[0] != taken[0] {
		t.Errorf("the limitation keeps %d ranges, beginning with %v", cap(got), got[0])
	}
}
