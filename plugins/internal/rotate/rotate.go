// Package rotate rotates a command's output files. The package has few imports, because mezzo-init links it.
package rotate

import (
	"bytes"
	"strconv"
)

// Rotation decides which part of the output goes into which file.
type Rotation struct {
	Name   string
	Size   uint64 // the maximum size of each file; 0 for no limit
	Files  uint32 // how many full files are kept
	InLine bool   // the file ends in the middle of a line
}

// Fitting returns as much of b as fits into a file that already holds size bytes. It cuts at the end of a line if possible.
func (r *Rotation) Fitting(b []byte, size int64) []byte {
	room := max(0, int64(r.Size)-size) //nolint:gosec // a file's size
	if r.Size == 0 || int64(len(b)) <= room {
		return b
	}
	lines := bytes.LastIndexByte(b[:room], '\n') + 1
	if lines == 0 && (size == 0 || r.InLine) {
		return b[:room]
	}
	return b[:lines]
}

// Numbered returns the name of the file that is n rotations old.
func (r *Rotation) Numbered(n uint32) string {
	if n == 0 {
		return r.Name
	}
	return r.Name + "." + strconv.Itoa(int(n))
}
