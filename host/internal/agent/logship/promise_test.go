//go:build linux

package logship

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Data that earlier releases stored can still be read without losing any field.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "logger", record{}, nil)
}
