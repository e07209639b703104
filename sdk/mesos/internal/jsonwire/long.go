package jsonwire

import (
	"runtime"
	"strings"
)

// Go can't interrupt a goroutine while it copies or clears memory. For megabytes of fresh memory, that takes tens of milliseconds, and
// if the garbage collector waits for the goroutine, so does the whole program. So long strings are copied in pieces.

// longString is the length of a piece in bytes.
const longString = 64 << 10

// toString is like string(b).
func toString(b []byte) string {
	if len(b) <= longString {
		return string(b)
	}
	var s strings.Builder
	for s.Grow(len(b)); len(b) > 0; b = b[min(len(b), longString):] {
		s.Write(b[:min(len(b), longString)])
		runtime.Gosched()
	}
	return s.String()
}

// appendLong is like append(b, v...).
func appendLong[T string | []byte](b []byte, v T) []byte {
	for ; len(v) > longString; v = v[longString:] {
		b = append(b, v[:longString]...)
		runtime.Gosched()
	}
	return append(b, v...)
}

// grow is like slices.Grow, but doesn't copy and clear all the memory in one uninterruptible step.
func grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	return appendLong(make([]byte, 0, len(b)+max(n, len(b)/4)), b)
}
