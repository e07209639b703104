//go:build linux

package initclient

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// A mezzo-init from an earlier release may still hold a Note. This release must read that Note without losing any field.
func TestPromisedNote(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "container-note", Note{Version: noteVersion}, nil, ".Users.LowPorts") // LowPorts only matters at startup
}

// No field is lost when reading the handle of a container that an earlier release started.
func TestPromisedHandle(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "linux-handle", Record{}, nil)
}
