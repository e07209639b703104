package kernel

import (
	"runtime"
	"syscall"
)

// OnOwnThread calls f on a thread that ends afterwards, and returns its result.
//
// It never uses the process's first thread. That one can't end, and /proc/self describes it: after a change of its mount namespace,
// /proc/self/mountinfo would list the wrong mounts for the whole process.
func OnOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if syscall.Gettid() != syscall.Getpid() {
			done <- f()
			return
		}
		defer runtime.UnlockOSThread()
		done <- OnOwnThread(f) // the first thread is taken now, so this gets another
	}()
	return <-done
}
