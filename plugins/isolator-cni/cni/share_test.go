//go:build linux

package cni

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The limit on a principal's addresses holds for concurrent launches and across restarts.
func TestAddressesPerPrincipal(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.MaxAddresses = new(2)
	f.restart()
	f.plugin("quick", `cat >/dev/null; echo {}`)
	f.network("blue", map[string]any{"type": "quick"})
	f.network("red", map[string]any{"type": "quick"})
	var all []isolator.Spec
	spec := func(principal string, networks ...string) isolator.Spec {
		s := f.spec(fmt.Sprint("share", len(all)), networks...)
		s.Principal = principal
		all = append(all, s)
		return s
	}
	defer func() {
		for _, s := range all {
			f.cleanup(s)
		}
	}()
	admitted := func(s isolator.Spec) bool {
		_, err := f.i.Prepare(t.Context(), s)
		const want = `principal "mallory" already has 2 addresses in network "blue"`
		if err != nil && (sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %s", err, want)
		}
		return err == nil
	}
	connected := make(chan isolator.Spec, 6)
	var launches sync.WaitGroup
	for range cap(connected) {
		s := spec("mallory", "blue")
		launches.Go(func() {
			if admitted(s) {
				connected <- s
			}
		})
	}
	if launches.Wait(); len(connected) != 2 {
		t.Fatalf("%d containers are connected, want 2", len(connected))
	}
	f.restart()
	if _, err := f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance}); err != nil {
		t.Fatal(err)
	}
	if admitted(spec("mallory", "red", "blue")) {
		t.Error("a restart lifts the limit")
	}
	f.prepare(<-connected) // a repeated call takes no second address
	f.prepare(spec("mallory", "red"))
	f.prepare(spec("shop", "blue"))
	for range 3 {
		f.prepare(spec("", "blue"))
		f.prepare(spec("mallory", noNetwork))
	}
	f.cleanup(<-connected)
	f.prepare(spec("mallory", "blue"))
}

// With max_address_share, each tenant who takes all it can leaves addresses for the next one.
func TestAddressShare(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.AddressShare = 75
	f.restart()
	f.plugin("quick", `cat >/dev/null; echo {}`)
	f.network("blue", map[string]any{"type": "quick", "ipam": map[string]any{"type": "host-local", "subnet": "10.0.0.0/28"}}) // 13 addresses
	for n, want := range []int{9, 3, 1} {
		got := 0
		for ; got <= want; got++ {
			s := f.spec(fmt.Sprintf("tenant%d-%d", n, got), "blue")
			s.Principal = fmt.Sprint("tenant", n)
			defer f.cleanup(s)
			if _, err := f.i.Prepare(t.Context(), s); err != nil {
				if !strings.Contains(err.Error(), "75%") {
					t.Error(err)
				}
				break
			}
		}
		if got != want {
			t.Errorf("tenant %d got %d addresses, want %d", n, got, want)
		}
	}
}

func TestOnePrincipalGetsAllAddresses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.AddressShare = 100
	f.restart()
	f.plugin("quick", `cat >/dev/null; echo {}`)
	f.network("blue", map[string]any{"type": "quick", "ipam": map[string]any{"type": "host-local", "subnet": "10.0.0.0/29"}})
	for n := range 5 {
		s := f.spec(fmt.Sprint("alone", n), "blue")
		s.Principal = "shop"
		defer f.cleanup(s)
		f.prepare(s)
	}
}

// The limit on a principal's port mappings covers all its containers and networks, and holds across restarts.
func TestPortMappingsPerPrincipal(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.MaxMappings = 5
	f.restart()
	f.plugin("quick", `cat >/dev/null; echo {}`)
	for _, name := range []string{"blue", "red"} {
		f.network(name, map[string]any{"type": "quick", "capabilities": map[string]bool{portsCapability: true}})
	}
	try := func(id, principal string, blue, red int, fits bool) {
		t.Helper()
		s := f.spec(id, "blue", "red")
		s.Principal, s.Networks[0].Ports, s.Networks[1].Ports = principal, make([]isolator.PortMapping, blue), make([]isolator.PortMapping, red)
		if _, err := f.i.Prepare(t.Context(), s); fits != (err == nil) || !fits && !strings.Contains(err.Error(), "max_port_mappings_per_principal") {
			t.Errorf("%s: got %v", id, err)
		}
	}
	try("large", "mallory", 3, 3, false)
	try("first", "mallory", 2, 2, true)
	try("second", "mallory", 2, 0, false)
	f.config.MaxMappings = 3
	f.restart()
	if _, err := f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance}); err != nil {
		t.Fatal(err)
	}
	try("second", "mallory", 1, 0, false)
	try("plain", "mallory", 0, 0, true)
	try("shop", "shop", 3, 0, true)
	try("anonymous", "", 9, 0, true)
	f.cleanup(f.spec("first"))
	try("second", "mallory", 3, 0, true)
	for _, id := range []string{"large", "second", "plain", "shop", "anonymous"} {
		f.cleanup(f.spec(id))
	}
}
