package kernel

import (
	"runtime"
	"sync"
)

// This file runs code that changes its thread for good, for example by entering a namespace. It also keeps threads in reserve.

// spareThreads is more than a busy daemon has blocked in system calls at a time.
const spareThreads = 64

// Reserve makes threads before they are needed. When tasks fill the process table, there are no more to be had, and
// Go ends a program that needs one. It keeps those that have nothing to do.
func Reserve() {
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
