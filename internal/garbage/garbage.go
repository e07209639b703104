// Package garbage limits how much garbage a process lets build up. It imports only the standard library.
package garbage

import (
	"os"
	"runtime"
	"runtime/debug"
)

// Limit lets garbage grow to percent of (the live heap + ballast bytes), until undo is called. A high percentage would multiply whatever a tenant
// makes the process keep. The ballast keeps a small heap from being collected dozens of times a second. If GOGC is set, Limit does nothing.
func Limit(percent, ballast int) (undo func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	unused := make([]byte, ballast) // never written, so it takes no memory
	before := debug.SetGCPercent(percent)
	return func() {
		debug.SetGCPercent(before)
		runtime.KeepAlive(unused)
	}
}
