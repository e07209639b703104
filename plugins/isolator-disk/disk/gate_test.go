//go:build linux

package disk

import (
	"context"
	"errors"
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// occupy takes all places of a key until the test ends.
func (g *gate) occupy(t *testing.T, key string) {
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	entered := make(chan struct{})
	for range g.width {
		all.Go(func() {
			_ = g.do(t.Context(), key, func() error {
				entered <- struct{}{}
				<-t.Context().Done()
				return nil
			})
		})
		<-entered
	}
}

// holdsBack checks that f waits at an occupied gate until its context ends.
func (g *gate) holdsBack(t *testing.T, key string, f func(context.Context) error) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	result := make(chan error, 1)
	go func() { result <- f(ctx) }()
	until(t, "it waits or ends", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.queues[key].callers > g.width || len(result) > 0
	})
	stop()
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("it didn't wait for its turn: %v", err)
	}
}

// A tenant's large folders wait for each other. Its small ones don't, and neither do those of other tenants.
func TestWalksPerTenant(t *testing.T) {
	t.Parallel()
	i, large := newIsolator(t, Config{}), t.TempDir()
	for n := range stepSize {
		makeFile(t, 0, large, strconv.Itoa(n))
	}
	prepare := func(id, principal, sandbox string) *container {
		s := specOf(t, sandbox, 0)
		s.Container.ID, s.Framework, s.Principal = id, id, principal
		if _, err := i.Prepare(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		return i.find(id)
	}
	small := prepare("small", "greedy", t.TempDir())
	i.largeWalks.occupy(t, small.tenant())
	waiting := prepare("large", "greedy", large)
	i.largeWalks.holdsBack(t, small.tenant(), func(ctx context.Context) error {
		_, err := i.measure(ctx, waiting)
		return err
	})
	for _, c := range []*container{small, prepare("other", "bystander", large)} {
		if _, err := i.measure(t.Context(), c); err != nil {
			t.Error(err)
		}
	}
	if n := len(i.smallWalks.queues) + len(i.largeWalks.queues); n != 1 {
		t.Errorf("%d queues are left, want only the occupied one", n)
	}
}

// A volume that is joining its project holds up only containers with the same volume.
func TestVolumesDontWaitForEachOther(t *testing.T) {
	t.Parallel()
	i, busy := newIsolator(t, Config{Method: methodXFS}), t.TempDir()
	set := func(ctx context.Context, folder string) error {
		return i.setVolumes(ctx, isolator.Container{}, &container{}, []isolator.Volume{{PersistenceID: "v", HostPath: folder}})
	}
	i.limiting.occupy(t, busy)
	i.limiting.holdsBack(t, busy, func(ctx context.Context) error { return set(ctx, busy) })
	if err := set(t.Context(), busy+"/missing"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got error %v, want that of opening the other volume", err)
	}
}
