//go:build linux

package cni

import (
	"context"
	"net/netip"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A launch needs one pass for all previous owners of its ports. No pass keeps others from removing mappings.
func TestOneSweepFreesAllPorts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0, map[string]any{"type": "portmap", "capabilities": map[string]bool{portsCapability: true}})
	old := map[uint32]isolator.Spec{31811: f.spec("swept-a", "blue"), 31812: f.spec("swept-b", "blue")}
	addresses := map[uint32]netip.Addr{}
	for port, s := range old {
		s.Networks[0].Ports = []isolator.PortMapping{{HostPort: port, ContainerPort: 80, Protocol: "tcp"}}
		addresses[port] = netip.MustParseAddr(f.prepare(s).Networks[0].Addresses[0])
		defer f.cleanup(s)
	}
	f.restart()
	_, err := f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance})
	if err != nil {
		t.Fatal(err)
	}
	passes, deleted := 0, 0
	f.i.sweeper.Pass = func(match func(uint64, netip.Addr) bool) error {
		ctx, stop := context.WithTimeout(t.Context(), f.config.Timeout)
		defer stop()
		passes++
		for port, s := range old {
			if f.i.deleting.Do(ctx, s.Container.ID, 1, func() error { return nil }) != nil {
				t.Errorf("%s is locked during a pass", s.Container.ID)
			}
			if f.i.isStale(s.Container) && match(uint64(port), addresses[port]) {
				deleted++
			}
		}
		return nil
	}
	next := f.spec("swept-next")
	if next.Resources, err = resource.Parse("ports:[31811-31812]", "*"); err != nil {
		t.Fatal(err)
	}
	f.prepare(next)
	if passes != 1 || deleted != len(old) {
		t.Errorf("%d passes deleted the flows of %d stale containers, want 1 and %d", passes, deleted, len(old))
	}
}

// An interrupted launch claims all flows to its ports, but only until they have a new owner.
func TestLateSweepSparesNextOwner(t *testing.T) {
	t.Parallel()
	i, c := &Isolator{}, isolator.Container{ID: "interrupted"}
	from := connection{Capabilities: map[string]any{portsCapability: []any{map[string]any{"hostPort": 31000.0}}}}
	i.noteStale(c, &record{Connections: []connection{from}})
	flows, to := i.flowsOf(c, from)[0], netip.MustParseAddr("10.0.0.2")
	if !flows.Match(to) {
		t.Error("the old flow stays")
	}
	i.stale.Delete(c.ID)
	if flows.Match(to) {
		t.Error("the next owner's flow is deleted")
	}
}
