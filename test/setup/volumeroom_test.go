//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A full volume is shown as full, and gets the room that its team asks for. One without a size needs no command.
func TestVolumesGrow(t *testing.T) {
	t.Parallel()
	lan.RunLocal(t, nil, diskPrelude+lan.Source(t, "testdata/volume-room.sh"), `^grown$`, `^grew by itself$`)
}
