package durable

import (
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// copyFilesToIdleThread starts a thread that has its own copies of all open files, and reports whether that worked. The copies are
// closed when the process begins to exit, even if other threads can't end yet.
func copyFilesToIdleThread() bool {
	copied := make(chan bool)
	// It must not be the first thread: /proc/self/fd would show the copies, and code that is still running would open the wrong files.
	go kernel.OnOwnThread(func() error { //nolint:errcheck // it never returns
		copied <- syscall.Unshare(syscall.CLONE_FILES) == nil
		select {}
	})
	return <-copied
}
