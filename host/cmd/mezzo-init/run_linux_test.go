package main

import (
	"runtime"
	"syscall"
	"testing"
)

// The collector is off, and a container can have any number of orphans.
func TestReapingMakesNoGarbage(t *testing.T) { //nolint:paralleltest // it waits for all children
	const orphans = 100
	start := func(args ...string) int {
		pid, err := syscall.ForkExec("/bin/sh", append([]string{"sh", "-c"}, args...), nil)
		if err != nil {
			t.Fatal(err)
		}
		return pid
	}
	command, left := start("exec sleep 1000"), orphans
	for range orphans {
		start("")
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	reapAll(command, func(int, syscall.WaitStatus) {
		if left--; left == 0 {
			_ = syscall.Kill(command, syscall.SIGKILL)
		}
	}, false)
	runtime.ReadMemStats(&after)
	if n := after.Mallocs - before.Mallocs; n >= orphans {
		t.Errorf("%d allocations for %d orphans", n, orphans)
	}
}
