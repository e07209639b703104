// Package memory keeps mezzo-fetch within the memory limit that the agent has given it. The readers of package capped check the limit
// before they allocate, and Watch catches the rest. The package imports nothing else of ours.
package memory

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Limit is how much memory mezzo-fetch may use, in bytes. 0 means Max.
type Limit int64

const (
	mib = 1 << 20

	// Min is enough for gzip, bzip2, and the 8 MiB windows that xz and zstd use by default.
	Min Limit = 24 * mib
	// Max is enough for xz -9 and zstd --long.
	Max Limit = 256 * mib

	// overhead is what mezzo-fetch needs besides a window or a zip file's directory: the runtime, TLS, buffers and garbage.
	overhead = 15 * mib
)

// For returns the limit for a task that requests mem megabytes.
func For(mem float64) Limit { return max(Min, Limit(min(mem, float64(Max/mib)))*mib) }

// Bytes returns the limit in bytes.
func (l Limit) Bytes() int64 { return int64(cmp.Or(l, Max)) }

// Backstop returns the limit for the operating system to enforce, in case Watch is too late. It's higher than l because the system also
// counts memory that a Go program has reserved but never touched, or has already released.
func (l Limit) Backstop() uint64 {
	return uint64(min(2*l.Bytes(), int64(Max))) + 64*mib //nolint:gosec // never negative
}

// Room returns the size of the largest window or directory that fits. The garbage collector needs a margin that grows with it.
func (l Limit) Room() int64 { return (l.Bytes() - overhead) / 16 * 15 }

// Check returns an error if a window or directory of the given size doesn't fit. In the message, what describes the window or directory,
// and instead says how to make it smaller.
func (l Limit) Check(size int64, what, instead string) error {
	need := (size-1)/(mib/16*15) + 1 + overhead/mib
	switch {
	case size <= l.Room():
		return nil
	case size > Max.Room():
		return fmt.Errorf("unpacking needs more than %d MiB of memory, the most that any task gets: %d MiB, because of %s; %s", Max/mib, need, what, instead)
	}
	return TooLowError(fmt.Sprintf("unpacking needs %d MiB of memory because of %s, and has %d MiB: raise the mem of the task or its executor to %d, or %s%s",
		need, what, l.Bytes()/mib, need, instead, l.caveat()))
}

// TooLowError means that a higher limit may help.
type TooLowError string

// Error says what to raise the limit to.
func (e TooLowError) Error() string { return string(e) }

// Exceeded returns the error to report when the limit is too low and we don't know how much memory is needed.
func (l Limit) Exceeded() error {
	const instead = "use fewer files and a smaller compression window"
	if l.Bytes() >= int64(Max) {
		return fmt.Errorf("fetching needs more than %d MiB of memory, the most that any task gets; %s", Max/mib, instead)
	}
	return TooLowError(fmt.Sprintf("fetching needs more than %d MiB of memory: raise the mem of the task or its executor (up to %d helps), or %s%s",
		l.Bytes()/mib, Max/mib, instead, l.caveat()))
}

// caveat returns a note to append to the advice to request more memory: some nested containers get Min no matter what they request.
func (l Limit) caveat() string {
	if l != Min {
		return ""
	}
	return ". A task in a group may also need share_cgroups = false, and other nested containers can't get more"
}

// Watch makes the garbage collector keep this process within the limit. It returns immediately, and calls exceeded from another goroutine
// if the process outgrows the limit anyway.
func (l Limit) Watch(exceeded func(error)) {
	const slack, interval = 4 * mib, 2 * time.Millisecond
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	used := func() int64 {
		metrics.Read(samples)
		return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64()) //nolint:gosec // far below the maximum
	}
	debug.SetMemoryLimit(l.Bytes() - slack)
	// Free the garbage before giving up: on a busy machine, the collector can fall behind.
	fits := func(limit int64) bool {
		if used() > limit {
			debug.FreeOSMemory()
		}
		return used() <= limit
	}
	fits(overhead) // reading a long job leaves garbage
	go func() {
		for fits(l.Bytes()) {
			time.Sleep(interval)
		}
		exceeded(l.Exceeded())
	}()
}
