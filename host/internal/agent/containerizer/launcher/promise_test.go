//go:build linux

package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	unused := []string{".memory_mb", ".backing", ".cgroup"} // for limits that no longer exist
	for _, field := range []string{"cmd", "entrypoint", "env", "labels.key", "os_version", "user", "working_dir"} {
		unused = append(unused, ".image."+field, ".volume_images[0]."+field) // the release's type has them, but its records leave them empty
	}
	recorded.Format(t, "container", record{Version: recordVersion}, parseRecord, unused...)
}
