//go:build linux

package mesh

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

func isRequested(t *testing.T, m *Mesh, g lease.Group) bool {
	t.Helper()
	var r lease.Request
	if err := json.Unmarshal(m.encodeRequest(), &r); err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(r.Wants, func(w lease.Want) bool { return w.Group == g })
}

// The leader may free a closing zone's block before it sees the new task. The launch then needs another block.
func TestLaunchInAClosingZoneAsksForAddresses(t *testing.T) {
	t.Parallel()
	m, g := &Mesh{wants: map[lease.Group]*want{}}, lease.Group{Principal: "shop", Zone: "front"}
	m.view.Own = lease.Lease{Blocks: []lease.Block{{Group: g, Prefix: netip.MustParsePrefix("10.64.0.0/26")}}, Closing: []lease.Group{g}}
	m.ask(g, 1)
	if !isRequested(t, m, g) {
		t.Error("the agent doesn't ask for the zone")
	}
}

func TestEndedZonesLeaveRoomInTheRequest(t *testing.T) {
	t.Parallel()
	m, last := &Mesh{wants: map[lease.Group]*want{}}, lease.Group{Principal: "shop", Zone: "z"}
	for n := range 500 {
		m.wants[lease.Group{Principal: "shop", Zone: fmt.Sprint("ended", n)}] = &want{addresses: 1}
	}
	m.wants[last] = &want{addresses: 1}
	m.ask(last, 1)
	if !isRequested(t, m, last) {
		t.Error("the agent doesn't ask for the only zone that has a launch")
	}
}
