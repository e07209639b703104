//go:build linux

package disk

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "disk-handle", handle{}, nil)
	recorded.Format(t, "disk-remains", remains{}, nil)
	recorded.Format(t, "disk-volume", volume{}, nil)
}
