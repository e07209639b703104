//go:build linux

package cgroups

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A task that may use more memory than it requests may also have more processes.
func TestDefaultPidsFollowTheMemoryLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limits map[string]resource.Limit
		strict bool
		want   int64
	}{
		{nil, false, 10_000},
		{map[string]resource.Limit{"mem": resource.Finite(4096_000)}, false, 40_000},
		{map[string]resource.Limit{"mem": resource.Infinite()}, false, 160_000},
		{map[string]resource.Limit{"mem": resource.Infinite()}, true, 10_000},
	} {
		i := &Isolator{config: Config{StrictPids: c.strict}, machine: 16 << 30, pids: 160_000}
		if got := i.settingsOf(given(t, 1000, 1024_000, false), c.limits).pids; got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
