//go:build linux

package local

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const writebackPause = 200 * time.Millisecond

// writeBackMeanwhile keeps the disk busy during a copy, so that the sync at its end has little left to do. It calls flush with a
// descriptor of its own, because Linux reports a write error only once to each. The errors are left to that sync.
func writeBackMeanwhile(ctx context.Context, file *os.File, flush func(fd int) error) (stop func()) {
	own, err := os.Open(fmt.Sprint("/proc/self/fd/", file.Fd()))
	if err != nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer own.Close()
		for backoff.Sleep(ctx, writebackPause) == nil {
			_ = flush(int(own.Fd())) //nolint:gosec // a descriptor
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// startWriting starts to write a file to the disk. It doesn't wait, so even a descriptor that is opened later gets any error.
func startWriting(fd int) error { return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE) }
