//go:build linux

package logship

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "logger", record{}, nil)
}
