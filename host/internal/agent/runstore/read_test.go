package runstore

import (
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// Most of a log can be values that were replaced or deleted, so Open must not hold a whole file in memory.
func TestOpenReadsFrameByFrame(t *testing.T) { //nolint:paralleltest // it counts allocations
	dir := t.TempDir()
	s, _ := open(t, dir, strict)
	const frames, size = 100, 32 << 10 // too little for a compaction
	for range frames {
		if err := s.Append(record.Op{Key: strings.Repeat("k", size)}); err != nil {
			t.Fatal(err)
		}
	}
	shut(t, s)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	open(t, dir, strict)
	runtime.ReadMemStats(&after)
	// Each key is copied once. Reading the whole file would double that.
	if got := after.TotalAlloc - before.TotalAlloc; got > frames*size*3/2 {
		t.Errorf("reading %d KiB allocated %d KiB", frames*size>>10, got>>10)
	}
}
