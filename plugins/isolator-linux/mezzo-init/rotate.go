//go:build unix

package main

import (
	"runtime"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/rotate"
)

func newRotator(limit initproto.Rotation, name string, sandbox int) rotate.Writer {
	const collectEvery = 32 // run the garbage collector after this many rotations, because automatic collection is off
	rotations := 0
	return rotate.Writer{Rotation: rotate.Rotation{Name: name, Size: limit.Size, Files: limit.Files}, Sandbox: sandbox, Before: func() {
		if rotations++; rotations%collectEvery == 0 {
			runtime.GC()
		}
		_ = actAsOwner(sandbox) // this thread also writes to nested containers' sandboxes, which can have other owners
	}}
}
