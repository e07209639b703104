//go:build linux

package local

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

func (v *Volumes) lock(ctx context.Context, name string) (unlock func(), _ error) {
	return v.names.Take(ctx, name, 1)
}

// checkUnmounted returns an error if a volume is mounted for an agent's tasks.
func (v *Volumes) checkUnmounted(instance, name string) error {
	if _, err := os.Lstat(filepath.Join(v.mounts, instance, name)); err == nil {
		return errors.New("it's in use")
	}
	return nil
}

// checkUnused returns an error if a task or an export uses a volume. The caller holds the volume's lock.
func (v *Volumes) checkUnused(ctx context.Context, instance, name string, info os.FileInfo) error {
	if v.exports.of(name) != notExported {
		return errExported
	}
	if err := v.checkUnmounted(instance, name); err != nil || info.IsDir() {
		return err
	}
	return awaitDetached(ctx, filepath.Join(v.folder, name))
}

var errExported = errors.New("it's being exported; try again when that has ended")

type exportState int

const (
	notExported  exportState = iota
	exportedLive             // tasks may mount it
	exportedIdle             // tasks may not mount it
)

// exports tracks the running exports. An export doesn't hold its volume's lock, because it can take hours.
type exports struct {
	mu      sync.Mutex
	running []*volume.ExportVolumeRequest
}

// begin records an export until end is called. The caller holds the volume's lock.
func (e *exports) begin(r *volume.ExportVolumeRequest) (end func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running = append(e.running, r)
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.running = slices.DeleteFunc(e.running, func(other *volume.ExportVolumeRequest) bool { return other == r })
	}
}

func (e *exports) of(name string) exportState {
	e.mu.Lock()
	defer e.mu.Unlock()
	state := notExported
	for _, r := range e.running {
		if r.Volume == name && r.Idle {
			return exportedIdle
		} else if r.Volume == name {
			state = exportedLive
		}
	}
	return state
}

// open opens the top folder of a volume, even an unfinished one. If the volume is a disk image, open makes a detached mount that lasts
// until the folder is closed or the process ends. If the image is also mounted for tasks, both mounts share one file system.
func (v *Volumes) open(ctx context.Context, path string) (*os.File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return os.Open(path)
	}
	at := filepath.Join(v.opening, rand.Text())
	defer unmount(at) //nolint:errcheck // Recover removes any leftover mount
	if err := v.mountImage(ctx, path, at); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(at, contents), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
}
