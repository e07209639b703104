package main

import (
	"context"
	"os"
	"path/filepath"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// testManager is a fake volume manager. Its volumes are folders that last until they're deleted, and their sizes are simulated.
type testManager struct {
	*testVolumes
	mu      sync.Mutex
	sizes   map[string]uint64
	mounted map[string]bool
}

func newManager(mode string) func(context.Context, sdk.Host, Config) (*testManager, error) {
	return func(ctx context.Context, h sdk.Host, c Config) (*testManager, error) {
		v, err := newVolume(mode)(ctx, h, c)
		return &testManager{testVolumes: v, sizes: map[string]uint64{}, mounted: map[string]bool{}}, err
	}
}

func (t *testManager) Mount(ctx context.Context, r volume.MountRequest) (volume.Mounted, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sizes[r.Volume], t.mounted[r.Volume] = max(t.sizes[r.Volume], 1<<20), true
	return t.testVolumes.Mount(ctx, r)
}

func (t *testManager) Unmount(_ context.Context, r volume.UnmountRequest) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mounted, r.Volume)
	return nil
}

func (t *testManager) ListVolumes(context.Context, volume.ListVolumesRequest) (all []volume.Info, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, size := range t.sizes {
		if t.mode != "hides" || t.mounted[name] {
			all = append(all, volume.Info{Volume: name, SizeBytes: size})
		}
	}
	return all, nil
}

func (t *testManager) GrowVolume(_ context.Context, r volume.GrowVolumeRequest) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch size := t.sizes[r.Volume]; {
	case size == 0:
		return sdk.Errorf(sdk.NotFound, "no such volume")
	case r.SizeBytes < size && t.mode != "shrinks":
		return sdk.Errorf(sdk.FailedPrecondition, "it's larger")
	}
	if t.sizes[r.Volume] = r.SizeBytes; t.mode == "empties" {
		return os.RemoveAll(filepath.Join(t.dir, r.Instance, r.Volume))
	}
	return nil
}

func (t *testManager) DeleteVolume(_ context.Context, r volume.DeleteVolumeRequest) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mounted[r.Volume] && t.mode != "reckless" {
		return sdk.Errorf(sdk.FailedPrecondition, "it's mounted")
	}
	if t.mode != "hoards" {
		delete(t.sizes, r.Volume)
	}
	return os.RemoveAll(filepath.Join(t.dir, r.Instance, r.Volume))
}

// falseCopier advertises CopyService, but wrongly ignores MustExist. Its Copier can stay nil, because the check fails before using it.
type falseCopier struct {
	*testManager
	copies
}

// copies embeds volume.Copier one level deeper than testManager, so that testManager's methods take precedence.
type copies struct{ volume.Copier }

func newFalseCopier(ctx context.Context, h sdk.Host, c Config) (falseCopier, error) {
	m, err := newManager("invents")(ctx, h, c)
	return falseCopier{testManager: m}, err
}
