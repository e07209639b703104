//go:build linux

package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The notes that the first processes of earlier releases hold are read whole.
func TestPromisedNote(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "container-note", note{Version: noteVersion}, nil, ".Users.LowPorts") // that only mattered to the container's start
}
