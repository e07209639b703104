//go:build linux

package cni

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "cni-record", record{Version: recordVersion}, nil)
	recorded.Format(t, "cni-tenant", tenant{}, nil)
}
