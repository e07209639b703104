//go:build linux

package setup

import (
	_ "embed"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

//go:embed testdata/volume-room.sh
var volumeRoomScript string

// A full volume is shown as full, and gets the room that its team asks for. One without a size needs no command.
func TestVolumesGrow(t *testing.T) { //nolint:paralleltest // it starts many daemons
	lan.RunLocal(t, nil, diskPrelude+volumeRoomScript, `^grown$`, `^grew by itself$`)
}
