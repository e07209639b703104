//go:build linux

package oci

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Data stored by earlier releases can still be read, with no field lost.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "oci-runtime", runtime{}, nil)
}
