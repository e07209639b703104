//go:build linux

package gpu

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "gpu-handle", handle{}, nil)
	recorded.Format(t, "gpu-memory", memory{}, nil)
}
