//go:build unix

package main

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// rotator writes to a file in the sandbox, and starts a new one when it's full.
type rotator struct {
	rotation
	sandbox, file int // sandbox may be -1 if there's no limit
	rotations     int
}

// owned returns a descriptor of something that belongs to the sandbox's owner.
func (r *rotator) owned() int {
	if r.sandbox < 0 {
		return r.file
	}
	return r.sandbox
}

// Write keeps lines together where it can.
func (r *rotator) Write(b []byte) (written int, err error) {
	if r.limit.Size == 0 {
		return descriptor(r.file).Write(b)
	}
	for written < len(b) {
		var s unix.Stat_t // others write to the file, too
		if err := unix.Fstat(r.file, &s); err != nil {
			return written, err
		}
		part := r.fitting(b[written:], s.Size)
		if len(part) == 0 {
			if err := r.next(); err != nil {
				return written, err
			}
			continue
		}
		n, err := unix.Write(r.file, part)
		if err != nil || n == 0 {
			return written, err
		}
		written, r.inLine = written+n, part[n-1] != '\n'
	}
	return written, nil
}

// next starts a new file. If the task prevents that, it empties the old one.
func (r *rotator) next() error {
	const collectEvery = 32 // the collector is off
	if r.rotations++; r.rotations%collectEvery == 0 {
		runtime.GC()
	}
	_ = actAsOwner(r.sandbox) // this thread also writes to the sandboxes of guests, which can have other owners
	for n := r.limit.Files; n > 0; n-- {
		_ = unix.Renameat(r.sandbox, r.numbered(n-1), r.sandbox, r.numbered(n)) // it may not exist yet
	}
	file, err := unix.Openat(r.sandbox, r.name, unix.O_WRONLY|unix.O_APPEND|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return unix.Ftruncate(r.file, 0)
	}
	closeAll(r.file)
	r.file = file
	return nil
}
