//go:build linux

package overlay_test

import (
	"fmt"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/overlay"
)

// shell runs a script in a folder.
func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func unmount(t *testing.T, path string) {
	t.Helper()
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
		t.Error(err)
	}
}

// mountVolatile mounts an overlay of a folder's subfolders, and unmounts it.
func mountVolatile(t *testing.T, dir string) {
	t.Helper()
	data := fmt.Sprintf("volatile,upperdir=%[1]s/upper,lowerdir=%[1]s/lower,workdir=%[1]s/work", dir)
	if err := overlay.Mount("overlay", dir+"/root", "overlay", 0, data); err != nil {
		t.Fatal(err)
	}
	unmount(t, dir+"/root")
}

// A launch is repeated if its plugin was killed halfway.
func TestMountVolatileAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shell(t, dir, "mkdir upper lower work root")
	mountVolatile(t, dir)
	mountVolatile(t, dir)
}

// The disk is a sparse file that can't grow for a moment, like a thin volume whose pool is full.
func TestMountVolatileAfterFailedWrite(t *testing.T) {
	t.Parallel()
	pool, dir := t.TempDir(), t.TempDir()
	shell(t, pool, "mount -t tmpfs -o size=8m pool .")
	defer unmount(t, pool)
	shell(t, pool, "truncate -s 16m disk; mkfs.ext4 -q -O ^has_journal -E lazy_itable_init=0 disk; mount -o loop,errors=continue disk "+dir)
	defer unmount(t, dir)
	shell(t, dir, "mkdir upper lower work root; touch file; sync -f .")
	shell(t, pool, "! cat /dev/zero >filler")
	shell(t, dir, "! dd if=/dev/zero of=file bs=1M count=1 conv=fsync")
	shell(t, pool, "rm filler")
	mountVolatile(t, dir)
}
