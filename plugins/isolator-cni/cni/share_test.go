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
	f.config.MaxAddresses = 2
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
	previous := f.i
	f.restart()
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
	// During a reload, the previous process finishes its calls.
	if err := previous.Cleanup(t.Context(), isolator.CleanupRequest{Container: (<-connected).Container}); err != nil {
		t.Fatal(err)
	}
	f.prepare(spec("mallory", "blue"))
}
