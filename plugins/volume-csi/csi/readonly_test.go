//go:build linux

package csi

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// use mounts the volume, and tries to write to it.
func use(t *testing.T, v *Volumes, mode string, readOnly bool) error {
	t.Helper()
	r := ask
	r.ReadOnly, r.Capability = readOnly, volume.Capability{AccessMode: mode}
	m, err := v.Mount(t.Context(), r)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(m.Path, "file"), nil, 0o600)
}

func mustUnmount(t *testing.T, v *Volumes) {
	t.Helper()
	if err := v.Unmount(t.Context(), undo); err != nil {
		t.Error(err)
	}
	if left, err := filepath.Glob(filepath.Join(v.folder, "agent", "*")); err != nil || left != nil {
		t.Errorf("left over: %v, %v", left, err)
	}
}

func TestReadOnly(t *testing.T) {
	t.Parallel()
	const single, multi = "SINGLE_NODE_WRITER", "MULTI_NODE_MULTI_WRITER"
	_, s := serve(t)
	dir := t.TempDir()
	for _, mode := range []string{single, multi} {
		if err := use(t, newVolumes(t, dir, s), mode, true); !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: a reader's volume: %v", mode, err)
		}
		for range 2 {
			err := use(t, newVolumes(t, dir, s), mode, false)
			if (err == nil) != (mode == multi) || err != nil && !strings.Contains(err.Error(), "another task has it read-only") {
				t.Errorf("%s: a writer after a reader: %v", mode, err)
			}
		}
		if err := use(t, newVolumes(t, dir, s), mode, true); !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: another reader's volume: %v", mode, err)
		}
		mustUnmount(t, newVolumes(t, dir, s))
	}
	v := newVolumes(t, dir, s)
	if err := errors.Join(use(t, v, single, false), use(t, v, single, true)); err != nil {
		t.Errorf("a reader after a writer: %v", err)
	}
	mustUnmount(t, v)
	s.IgnoreReadOnly = true
	v = newVolumes(t, dir, s)
	if err := errors.Join(use(t, v, single, true), use(t, v, single, false)); err != nil {
		t.Errorf("with ignore_read_only: %v", err)
	}
	mustUnmount(t, v)
}

// The CSI specification says that the driver creates the target path, but some drivers expect the path to exist already.
func TestTargetPathExists(t *testing.T) {
	t.Parallel()
	for _, needed := range []bool{false, true} {
		d, s := serve(t)
		release := d.Hold()
		d.NeedsTarget = needed
		release()
		for _, s.TargetPathExists = range []bool{false, true} {
			v := newVolumes(t, t.TempDir(), s)
			if err := use(t, v, "", false); (err != nil) != (needed && !s.TargetPathExists) {
				t.Errorf("needed %v, target_path_exists %v: %v", needed, s.TargetPathExists, err)
			}
			mustUnmount(t, v)
		}
	}
}
