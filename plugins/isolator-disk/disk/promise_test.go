//go:build linux

package disk

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Data stored by earlier releases can still be read, with no field lost.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "disk-handle", handle{}, nil)
	recorded.Format(t, "disk-remains", remains{}, nil)
	recorded.Format(t, "disk-volume", volume{}, nil)
}
