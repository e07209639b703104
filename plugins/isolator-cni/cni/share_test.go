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

// By default, each tenant who takes all it can leaves addresses for the next one.
func TestDefaultShare(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.plugin("quick", `cat >/dev/null; echo {}`)
	f.network("blue", map[string]any{"type": "quick", "ipam": map[string]any{"type": "host-local", "subnet": "10.0.0.0/28"}}) // 13 addresses
	for n, want := range []int{9, 3, 1} {
		got := 0
		for ; got <= want; got++ {
			s := f.spec(fmt.Sprintf("tenant%d-%d", n, got), "blue")
			s.Principal = fmt.Sprint("tenant", n)
			defer f.cleanup(s)
			if _, err := f.i.Prepare(t.Context(), s); err != nil {
				if !strings.Contains(err.Error(), "three quarters") {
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
