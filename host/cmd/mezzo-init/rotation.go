package main

import (
	"bytes"
	"strconv"

	"github.com/mezzo-cluster/mezzo/internal/initproto"
)

// rotation decides what goes into which file.
type rotation struct {
	limit  initproto.Rotation
	name   string
	inLine bool // the file ends in the middle of a line
}

// fitting returns the start of b that belongs in a file of this size.
func (r *rotation) fitting(b []byte, size int64) []byte {
	room := max(0, int64(r.limit.Size)-size) //nolint:gosec // a file's size
	if int64(len(b)) <= room {
		return b
	}
	lines := bytes.LastIndexByte(b[:room], '\n') + 1
	if lines == 0 && (size == 0 || r.inLine) {
		return b[:room]
	}
	return b[:lines]
}

func (r *rotation) numbered(n uint32) string {
	if n == 0 {
		return r.name
	}
	return r.name + "." + strconv.Itoa(int(n))
}
