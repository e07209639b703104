//go:build linux

package cni

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A container whose clean-up is stuck behind its principal's other containers loses its mappings when a port has a new owner.
func TestStaleMappingsAreRemovedFirst(t *testing.T) {
	t.Parallel()
	testStaleMappings(t, "new", 31777, func(f *fixture, next isolator.Spec) { f.prepare(next) })
}

// An executor that is already running can get the port with a later task.
func TestStaleMappingsAreRemovedForUpdates(t *testing.T) {
	t.Parallel()
	testStaleMappings(t, "grown", 31787, func(f *fixture, next isolator.Spec) {
		if err := f.i.Update(t.Context(), isolator.UpdateRequest{Container: next.Container, Resources: next.Resources}); err != nil {
			t.Fatal(err)
		}
	})
}

// After a restart, a port can have a new owner long before the agent asks to clean up the container that has mapped it.
func TestStaleMappingsAreRecovered(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0, map[string]any{"type": "portmap", "capabilities": map[string]bool{portsCapability: true}})
	ports := map[string]uint32{"running": 31801, "ended": 31802, "unknown": 31803}
	all := map[string]isolator.Container{}
	for name, port := range ports {
		s := f.spec("recovered-"+name, "blue")
		s.Networks[0].Ports = []isolator.PortMapping{{HostPort: port, ContainerPort: 80, Protocol: "tcp"}}
		f.prepare(s)
		defer f.cleanup(s)
		all[name] = s.Container
	}
	f.restart()
	_, err := f.i.Recover(t.Context(), isolator.RecoverRequest{
		Instance: f.instance, Containers: []isolator.Container{all["running"], all["ended"]}, Ended: []string{all["ended"].ID},
	})
	if err != nil {
		t.Fatal(err)
	}
	next := f.spec("recovered-next")
	if next.Resources, err = resource.Parse("ports:[31801-31803]", "*"); err != nil {
		t.Fatal(err)
	}
	f.prepare(next)
	rules, err := exec.Command("iptables-save").Output()
	if err != nil {
		t.Fatal(err)
	}
	for name, port := range ports {
		if got, want := strings.Contains(string(rules), fmt.Sprint("--dport ", port)), name == "running"; got != want {
			t.Errorf("the %s container's port is mapped: %v, want %v", name, got, want)
		}
	}
}

// testStaleMappings calls give whenever the next owner gets ports.
func testStaleMappings(t *testing.T, name string, port uint32, give func(*fixture, isolator.Spec)) {
	t.Helper()
	f := newFixture(t)
	f.bridge("blue", 0, map[string]any{"type": "portmap", "capabilities": map[string]bool{portsCapability: true}}, map[string]any{"type": "firewall"})
	old, next := f.spec(name+"-stale-old", "blue"), f.spec(name+"-stale-next")
	old.Principal, next.Principal = "mallory", "shop"
	old.Networks[0].Ports = []isolator.PortMapping{{HostPort: port, ContainerPort: 80, Protocol: "tcp"}}
	mappedAfterGiving := func(first, last uint32) bool {
		var err error
		if next.Resources, err = resource.Parse(fmt.Sprintf("ports:[%d-%d]", first, last), "*"); err != nil {
			t.Fatal(err)
		}
		give(f, next)
		rules, err := exec.Command("iptables-save").Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(rules), fmt.Sprint("--dport ", port))
	}
	f.prepare(old)
	f.prepare(next)
	if !mappedAfterGiving(port, port) {
		t.Error("a running container has lost its mapping")
	}
	stuck := queue{principal: "mallory", disconnecting: true}
	f.i.runner.slots.Store(stuck, make(chan struct{}))
	ended, stop := context.WithCancel(t.Context())
	stop()
	if f.i.Cleanup(ended, isolator.CleanupRequest{Container: old.Container}) == nil || !mappedAfterGiving(port+1, port+2) {
		t.Error("the mapping is gone too early")
	}
	if mappedAfterGiving(port-7, port+2) {
		t.Error("the mapping takes the next owner's traffic")
	}
	f.i.runner.slots.Delete(stuck)
	f.cleanup(old)
	f.wantNothingLeft(old.Container.ID)
}
