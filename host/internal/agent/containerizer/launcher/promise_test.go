//go:build linux

package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	recorded.Format(t, "container", record{Version: recordVersion}, parseRecord, ".memory_mb", ".backing", ".cgroup") // those were for limits that no longer exist
}
