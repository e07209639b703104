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
	for _, field := range []string{
		"cmd", "entrypoint", "env", "labels.key", "os_version", "user", "working_dir", "args_escaped", "stop_signal", "version", "volumes",
		"health_check.command", "health_check.interval", "health_check.retries", "health_check.start_period", "health_check.timeout",
	} {
		unused = append(unused, ".image."+field, ".volume_images[0]."+field) // earlier types have them, but their records leave them empty
	}
	recorded.Format(t, "container", record{Version: recordVersion}, parseRecord, unused...)
}
