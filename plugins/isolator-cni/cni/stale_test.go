//go:build linux

package cni

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A container whose clean-up is stuck behind its principal's other containers loses its mappings when a port has a new owner.
func TestStaleMappingsAreRemovedFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0, map[string]any{"type": "portmap", "capabilities": map[string]bool{portsCapability: true}}, map[string]any{"type": "firewall"})
	old, next := f.spec("stale-old", "blue"), f.spec("stale-next")
	old.Principal, next.Principal = "mallory", "shop"
	old.Networks[0].Ports = []isolator.PortMapping{{HostPort: 31777, ContainerPort: 80, Protocol: "tcp"}}
	mappedAfterLaunch := func(ports string) bool {
		var err error
		if next.Resources, err = resource.Parse("ports:"+ports, "*"); err != nil {
			t.Fatal(err)
		}
		f.prepare(next)
		rules, err := exec.Command("iptables-save").Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(rules), "--dport 31777")
	}
	f.prepare(old)
	if !mappedAfterLaunch("[31777-31777]") {
		t.Error("a running container has lost its mapping")
	}
	stuck := queue{principal: "mallory", disconnecting: true}
	f.i.runner.slots.Store(stuck, make(chan struct{}))
	ended, stop := context.WithCancel(t.Context())
	stop()
	if f.i.Cleanup(ended, isolator.CleanupRequest{Container: old.Container}) == nil || !mappedAfterLaunch("[31778-31779]") {
		t.Error("the mapping is gone too early")
	}
	if mappedAfterLaunch("[31770-31779]") {
		t.Error("the mapping takes the next owner's traffic")
	}
	f.i.runner.slots.Delete(stuck)
	f.cleanup(old)
	f.wantNothingLeft("stale-old")
}
