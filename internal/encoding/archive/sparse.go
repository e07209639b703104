//go:build linux

package archive

import (
	"context"
	"os"
)

// Room is a callback that checks whether there's space for a write of the given size. An error cancels the write.
type Room func(bytes int64) error

// CopySparse copies a file's data into a new file. It skips holes and blocks of zeros, so the caller must set the new file's length.
func CopySparse(ctx context.Context, to, from *os.File, room Room) error {
	info, err := from.Stat()
	if err != nil {
		return err
	}
	return readData(ctx, from, info.Size(), make([]byte, bufferSize), withoutZeros(block, func(offset int64, data []byte) error {
		if err := room(int64(len(data))); err != nil {
			return err
		}
		_, err := to.WriteAt(data, offset)
		return err
	}))
}
