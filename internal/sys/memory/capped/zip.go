package capped

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Zip opens a zip file, unless its directory doesn't fit. archive/zip reads all of that into memory.
func Zip(l memory.Limit, file io.ReaderAt, size int64) (*zip.Reader, error) {
	if err := checkZip(l, file, size); err != nil {
		return nil, err
	}
	in := &zipInput{file: file, limit: l, room: l.Room() + mib} // the end of the file is read more than once
	r, err := zip.NewReader(in, size)
	in.opened = true
	return r, err
}

// zipInput measures the directory while it's read, because a file can lie about its size.
type zipInput struct {
	file   io.ReaderAt
	limit  memory.Limit
	room   int64
	opened bool // the directory has been read
}

// ReadAt implements io.ReaderAt.
func (in *zipInput) ReadAt(p []byte, offset int64) (int, error) {
	n, err := in.file.ReadAt(p, offset)
	if !in.opened {
		files := bytes.Count(p[:n], []byte("PK\x01\x02"))
		if in.room -= directorySize(int64(files), int64(n)); in.room < 0 {
			return 0, in.limit.Exceeded()
		}
	}
	return n, err
}

// directorySize estimates the memory for a directory with that many files and bytes.
func directorySize(files, length int64) int64 { return 176*files + 2*length }

// checkZip checks the size that a file declares for its directory, so that honest users learn how much memory they need.
func checkZip(l memory.Limit, file io.ReaderAt, size int64) error {
	const endSize, end64Size, longestComment = 22, 56 + 20, 1 << 16
	tail := make([]byte, min(size, endSize+end64Size+longestComment))
	if _, err := file.ReadAt(tail, size-int64(len(tail))); err != nil {
		return err
	}
	at := bytes.LastIndex(tail, []byte("PK\x05\x06"))
	if at < 0 || len(tail)-at < endSize {
		return nil // archive/zip rejects it
	}
	order := binary.LittleEndian
	files, length := uint64(order.Uint16(tail[at+10:])), uint64(order.Uint32(tail[at+12:]))
	if at -= end64Size; at >= 0 && bytes.HasPrefix(tail[at:], []byte("PK\x06\x06")) {
		files, length = order.Uint64(tail[at+32:]), order.Uint64(tail[at+40:])
	}
	const absurd = 1 << 40
	need := directorySize(int64(min(files, absurd)), int64(min(length, absurd))) //nolint:gosec // far below the maximum
	return l.Check(need, fmt.Sprintf("a zip directory of %d files", files), "use a tar archive")
}
