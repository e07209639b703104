//go:build linux

package launcher

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Data that earlier releases stored can still be read without losing any field.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	unused := []string{".memory_mb", ".backing", ".cgroup"} // these fields were for limits that no longer exist
	for _, field := range []string{
		"cmd", "entrypoint", "env", "labels.key", "os_version", "user", "working_dir", "args_escaped", "stop_signal", "version", "volumes",
		"health_check.command", "health_check.interval", "health_check.retries", "health_check.start_period", "health_check.timeout",
	} {
		unused = append(unused, ".image."+field, ".volume_images[0]."+field) // older types had these fields, but never filled them in
	}
	recorded.Format(t, "container", record{Version: recordVersion}, parseRecord, unused...)
}
