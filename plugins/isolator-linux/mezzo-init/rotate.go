//go:build unix

package main

import (
	"runtime"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/rotate"
)

// rotator writes to a file in the sandbox, and rotates the file when it's full. Without a size limit, the Sandbox descriptor may be -1.
type rotator struct{ rotate.Writer }

func newRotator(limit initproto.Rotation, name string, sandbox int) rotator {
	const collectEvery = 32 // run the garbage collector after this many rotations, because automatic collection is off
	rotations := 0
	return rotator{rotate.Writer{Rotation: rotate.Rotation{Name: name, Size: limit.Size, Files: limit.Files}, Sandbox: sandbox, Before: func() {
		if rotations++; rotations%collectEvery == 0 {
			runtime.GC()
		}
		_ = actAsOwner(sandbox) // this thread also writes to nested containers' sandboxes, which can have other owners
	}}}
}

// owned returns a file descriptor that has the same owner as the sandbox.
func (r *rotator) owned() int {
	if r.Sandbox < 0 {
		return r.File
	}
	return r.Sandbox
}

// Write avoids splitting a line across files where it can.
func (r *rotator) Write(b []byte) (written int, err error) {
	if r.Size == 0 {
		return descriptor(r.File).Write(b)
	}
	return r.Writer.Write(b)
}
