//go:build linux

package cgroups

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// arcstats returns the kstat file of an ARC with the given sizes in MiB, in OpenZFS's format. The evictable part is spread over its
// four lists. The ghost lists hold no memory.
func arcstats(size, least, evictable int64) string {
	text := "9 1 0x01 147 39984 4215836120 912744028113\nname                            type data\n"
	for _, stat := range []struct {
		name  string
		value int64
	}{
		{"hits", 7}, {"c", size}, {"c_min", least}, {"c_max", 8000}, {"size", size}, {"compressed_size", size / 2},
		{"mru_evictable_data", evictable / 2}, {"mru_evictable_metadata", evictable / 10}, {"mru_ghost_evictable_data", 3000},
		{"mfu_evictable_data", evictable * 3 / 10}, {"mfu_evictable_metadata", evictable / 10}, {"mfu_ghost_evictable_data", 3000},
		{"l2_size", 90_000},
	} {
		text += fmt.Sprintf("%-31s %-4d %d\n", stat.name, 4, stat.value<<20)
	}
	return text + "memory_available_bytes          3    -1048576\n"
}

// On a machine with 100 MiB available, memory is short only if ZFS's cache can't shrink enough.
func TestZFSCacheIsSpareMemory(t *testing.T) {
	t.Parallel()
	const headroom = 512
	for name, c := range map[string]struct {
		arcstats string
		want     int64 // available MiB
	}{
		"no ZFS":           {"", 100},
		"full cache":       {arcstats(8000, 500, 7900), 7600},
		"mostly in use":    {arcstats(8000, 500, 200), 300},
		"below its lowest": {arcstats(300, 500, 200), 100},
	} {
		proc := t.TempDir()
		files := map[string]string{"meminfo": "MemTotal:       16777216 kB\nMemAvailable:     102400 kB\n"}
		if c.arcstats != "" {
			files["spl/kstat/zfs/arcstats"] = c.arcstats
		}
		for path, text := range files {
			path = filepath.Join(proc, path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		i := &Isolator{config: Config{LimitSwap: true}, hierarchy: &unified{base: proc}, machine: 16 << 30, proc: proc}
		if got := i.spareMemory(group{}) >> 20; got != c.want-headroom {
			t.Errorf("%s: %d MiB to spare, want %d", name, got, c.want-headroom)
		}
	}
}
