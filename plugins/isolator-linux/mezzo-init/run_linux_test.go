package main

import (
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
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

// A session can pass on any amount of output, and the collector is off.
func TestForwardingMakesNoGarbage(t *testing.T) { //nolint:paralleltest // it counts the allocations of the whole process
	r, w, err := newPipe()
	if err != nil {
		t.Fatal(err)
	}
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer closeAll(ends[0])
	if err := unix.SetsockoptInt(ends[0], unix.SOL_SOCKET, unix.SO_SNDBUF, 1); err != nil { // so it's often full
		t.Fatal(err)
	}
	p := newPump(r)
	go p.forward(ends[0])
	go func() {
		defer closeAll(w)
		for data, err := make([]byte, 1<<20), error(nil); err == nil; {
			_, err = descriptor(w).Write(data)
		}
	}()
	piece := make([]byte, 1<<10)
	garbage := testing.AllocsPerRun(20, func() {
		for range 1 << 10 {
			if _, err := unix.Read(ends[1], piece); err != nil {
				t.Fatal(err)
			}
		}
	})
	closeAll(ends[1])
	<-p.done
	if garbage > 1 { // the runtime may start threads
		t.Errorf("%v allocations for each MiB", garbage)
	}
}
