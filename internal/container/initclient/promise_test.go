//go:build linux

package initclient

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The notes that the first processes of earlier releases hold are read whole.
func TestPromisedNote(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "container-note", Note{Version: noteVersion}, nil, ".Users.LowPorts") // that only mattered to the container's start
}

// The handles of containers that earlier releases have started are read whole.
func TestPromisedHandle(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "linux-handle", Record{}, nil)
}
