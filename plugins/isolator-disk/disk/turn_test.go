//go:build linux

package disk

import (
	"context"
	"errors"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// occupy takes all turns of a key until the test ends.
func occupy(t *testing.T, lines *turn.Lines, key string, atOnce int) {
	for range atOnce {
		done, err := lines.Take(t.Context(), key, atOnce)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(done)
	}
}

// mustWait checks that f doesn't return before its context ends.
func mustWait(t *testing.T, f func(context.Context) error) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer stop()
	if err := f(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("it didn't wait: %v", err)
	}
}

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
	occupy(t, &i.largeWalks, small.tenant(), walksPerTenant)
	waiting := prepare("large", "greedy", large)
	mustWait(t, func(ctx context.Context) error {
		_, err := i.measure(ctx, waiting)
		return err
	})
	for _, c := range []*container{small, prepare("other", "bystander", large)} {
		if _, err := i.measure(t.Context(), c); err != nil {
			t.Error(err)
		}
	}
}

// A volume that is joining its project holds up only containers with the same volume.
func TestVolumesDontWaitForEachOther(t *testing.T) {
	t.Parallel()
	i, busy := newIsolator(t, Config{Method: methodXFS}), t.TempDir()
	set := func(ctx context.Context, folder string) error {
		return i.setVolumes(ctx, isolator.Container{}, &container{}, []isolator.Volume{{PersistenceID: "v", HostPath: folder}})
	}
	occupy(t, &i.limiting, busy, 1)
	mustWait(t, func(ctx context.Context) error { return set(ctx, busy) })
	if err := set(t.Context(), busy+"/missing"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got error %v, want that of opening the other volume", err)
	}
}
