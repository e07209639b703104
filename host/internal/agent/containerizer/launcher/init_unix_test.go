//go:build unix

package launcher

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// A container can be destroyed just as its command starts. It still gets the start socket, and the race detector finds nothing.
func TestDestroyedWhileReleased(t *testing.T) {
	t.Parallel()
	destroyed, destroy := context.WithCancel(t.Context())
	destroy()
	for range 100 {
		ours, theirs, err := socketPair()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = theirs.Write([]byte{initproto.ReplySpawned})
		h := &heldInit{c: &container{}, socket: ours, waitsToExit: true}
		err = h.release(destroyed)
		h.close()
		if closed := h.c.startSocket.Close(); err != nil || closed != nil {
			t.Errorf("release: %v; close the container's start socket: %v", err, closed)
		}
		_ = theirs.Close()
	}
}

// With either version of cgroups, a mezzo-init can be moved to the cgroup that counts its memory. It joins the others by itself.
func TestChargeMemory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, sibling, want string }{
		{"tasks", "memory.limit_in_bytes", "7"}, {"tasks", "pids.max", ""}, {"cgroup.procs", "memory.max", "7"},
	} {
		folder := t.TempDir()
		for _, name := range []string{c.file, c.sibling} {
			if err := os.WriteFile(filepath.Join(folder, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		chargeMemory(7, []string{filepath.Join(folder, c.file)})
		if got, _ := os.ReadFile(filepath.Join(folder, c.file)); string(got) != c.want {
			t.Errorf("%s next to %s has %q, want %q", c.file, c.sibling, got, c.want)
		}
	}
}
