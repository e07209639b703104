package main

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// Neither large nor many small outputs get past max_total, even after a restart. Deleting files makes room.
func TestMaxTotal(t *testing.T) {
	t.Parallel()
	for size, fit := range map[int]int{logger.MaxData: 3, 1: 127} {
		c := Config{Folder: t.TempDir(), MaxSize: 1 << 20, MaxTotal: 1 << 20}
		var a *archive
		write := func(container int) error {
			return a.Write(t.Context(), logger.WriteRequest{
				Container: logger.Container{ID: strconv.Itoa(container)}, Stream: logger.Stdout, Data: make([]byte, size),
			})
		}
		for start := range 2 {
			var err error
			if a, err = New(t.Context(), sdk.Host{}, c); err != nil {
				t.Fatal(err)
			}
			for n := start * fit; n <= fit; n++ {
				if err := write(n); (err == nil) != (n < fit) {
					t.Fatalf("start %d, container %d with %d bytes: got %v, but %d fit", start, n, size, err, fit)
				}
			}
		}
		if err := os.RemoveAll(filepath.Join(c.Folder, "0")); err != nil {
			t.Fatal(err)
		}
		a.measured = a.measured.Add(-2 * time.Minute)
		if err := write(fit); err != nil {
			t.Errorf("after deleting output: %v", err)
		}
	}
}
