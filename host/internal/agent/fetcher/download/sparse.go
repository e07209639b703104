package download

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"runtime"
	"slices"
)

// sparse is the content of a file with holes, which read as zeros.
type sparse struct {
	io.Reader
	size int64
}

// isSparse reports whether an entry should be written with holes. It's always false on Windows, where holes would take
// up disk space that doesn't count against the limit.
func isSparse(h *tar.Header) bool {
	marked := h.Typeflag == tar.TypeGNUSparse || h.PAXRecords["GNU.sparse.major"] != "" || h.PAXRecords["GNU.sparse.size"] != ""
	return marked && runtime.GOOS != "windows"
}

// writeTo writes the blocks that aren't all zeros. Only those blocks count against the size limit.
func (s sparse) writeTo(file *os.File, room *room) error {
	const blockSize, bufferSize = 4 << 10, 256 << 10
	if err := room.takeSparse(s.size); err != nil {
		return err
	}
	if err := file.Truncate(s.size); err != nil {
		return err
	}
	buffer, zeros := make([]byte, min(s.size, bufferSize)), make([]byte, blockSize)
	for at := int64(0); at < s.size; {
		part := buffer[:min(s.size-at, bufferSize)]
		if _, err := io.ReadFull(s, part); err != nil {
			return err
		}
		for block := range slices.Chunk(part, blockSize) {
			if !bytes.Equal(block, zeros[:len(block)]) {
				if err := room.takeBytes(len(block)); err != nil {
					return err
				}
				if _, err := file.WriteAt(block, at); err != nil {
					return err
				}
			}
			at += int64(len(block))
		}
	}
	return nil
}
