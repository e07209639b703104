package memory

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
)

// CheckZip returns an error if a zip file's directory doesn't fit, since archive/zip reads all of it into memory. A file can lie about the
// size, so this only tells honest users how much memory they need. Watch catches the others.
func (l Limit) CheckZip(file io.ReaderAt, size int64) error {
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
	const perFile, absurd = 176, 1 << 40
	need := int64(perFile*min(files, absurd) + 2*min(length, absurd)) //nolint:gosec // far below the maximum
	return l.Check(need, fmt.Sprintf("a zip directory of %d files", files), "use a tar archive")
}
