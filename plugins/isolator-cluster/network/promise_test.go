//go:build linux

package network

import (
	"net/netip"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Data stored by earlier releases can still be read, with no field lost.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Value(t, "cluster-record", record{
		Address: netip.MustParseAddr("10.64.0.7"), Group: lease.Group{Principal: "shop", Kind: lease.FrontDoor}, Created: time.Unix(1e9, 0).UTC(),
		Labels: map[string]string{clusternet.FrontDoorLabel: "80:8080"}, Forwards: []forward{{31000, 53, clusternet.UDP}},
	}, nil)
}
