//go:build linux

package archive

import (
	"context"
	"io"
	"os"
)

// Room is a callback that checks whether there's space for a write of the given size. An error cancels the write.
type Room func(bytes int64) error

// CopySparse copies size bytes into a new file at the given offset. It skips blocks of zeros, so the caller must set the file's length.
func CopySparse(ctx context.Context, to *os.File, offset int64, from io.Reader, size int64, room Room) error {
	buffer := make([]byte, min(size, 256<<10))
	for end := offset + size; offset < end && ctx.Err() == nil; offset += int64(len(buffer)) {
		buffer = buffer[:min(end-offset, int64(len(buffer)))]
		if _, err := io.ReadFull(from, buffer); err != nil {
			return err
		}
		if err := writeSparse(to, offset, buffer, room); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// writeSparse writes data at offset, but skips blocks that contain only zeros.
func writeSparse(to *os.File, offset int64, data []byte, room Room) error {
	for start := 0; start < len(data); start += block {
		end := start
		for end < len(data) && !isZeros(data[end:min(end+block, len(data))]) {
			end = min(end+block, len(data))
		}
		if err := room(int64(end - start)); err != nil {
			return err
		}
		if _, err := to.WriteAt(data[start:end], offset+int64(start)); err != nil {
			return err
		}
		start = end
	}
	return nil
}
