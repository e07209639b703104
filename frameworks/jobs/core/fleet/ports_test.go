package fleet

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestPortSetEndsAtTheLastPort(t *testing.T) {
	t.Parallel()
	s := newPortSet(resource.Ranges{{Begin: 80, End: 81}, {Begin: 65535, End: 65540}, {Begin: 70000, End: 70001}})
	if got := s.ranges(); s.count() != 3 || s.at(2) != 65535 || s.at(4) != 81 || !s.has(81) || s.has(82) || s.has(65536) {
		t.Errorf("the set has %d ports: %v", s.count(), got)
	}
}
