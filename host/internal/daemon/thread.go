package daemon

import (
	"runtime"
	"sync"
)

// spareThreads is more than a busy daemon has blocked in system calls at a time.
const spareThreads = 64

// reserveThreads makes threads before they are needed. When somebody fills the process table, there are no more to be had, and
// Go ends a program that needs one. It keeps those that have nothing to do.
func reserveThreads() {
	if runtime.GOOS == "windows" { // it has no such table, so they would only cost memory
		return
	}
	var started, ended sync.WaitGroup
	started.Add(spareThreads)
	for range spareThreads {
		ended.Go(func() {
			runtime.LockOSThread() // so that the others need threads of their own
			defer runtime.UnlockOSThread()
			started.Done()
			started.Wait()
		})
	}
	ended.Wait()
}
