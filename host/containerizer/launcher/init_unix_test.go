//go:build unix

package launcher

import (
	"context"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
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
