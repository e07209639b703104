package durable

import (
	"runtime"
	"syscall"
)

// copyFilesToIdleThread starts a thread that has its own copies of all open files, and reports whether that worked. The copies are
// closed when the process begins to exit, even if other threads can't end yet.
func copyFilesToIdleThread() bool {
	copied := make(chan bool)
	go func() {
		runtime.LockOSThread()
		copied <- syscall.Unshare(syscall.CLONE_FILES) == nil
		select {}
	}()
	return <-copied
}
