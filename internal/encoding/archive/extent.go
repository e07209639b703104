//go:build linux

package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// block is the unit in which archives and digests tell data from holes. It's part of the digest's definition.
	block      = 4096
	bufferSize = 64 * block
	// maxExtents limits the map of one sparse file to 4 MiB of memory, which is less than the agent charges for an import or export.
	maxExtents = 1 << 18
)

func roundDown(offset int64) int64 { return offset &^ (block - 1) }
func roundUp(offset int64) int64   { return roundDown(offset + block - 1) }

// extent is a range of bytes in a file.
type extent struct{ offset, length int64 }

func (x extent) end() int64 { return x.offset + x.length }

func lengthOf(extents []extent) (total int64) {
	for _, x := range extents {
		total += x.length
	}
	return total
}

// dataFunc gets a part of a file. It must not keep the data.
type dataFunc func(offset int64, data []byte) error

// readData passes the first size bytes of a file to use, in whole blocks. It skips holes without reading them.
func readData(ctx context.Context, file *os.File, size int64, buffer []byte, use dataFunc) error {
	for end := int64(0); end < size; {
		start, err := file.Seek(end, unix.SEEK_DATA)
		if err == nil {
			end, err = file.Seek(start, unix.SEEK_HOLE)
		}
		if errors.Is(err, unix.ENXIO) || err == nil && start >= size {
			return nil
		} else if err != nil {
			return err
		}
		start, end = roundDown(start), min(roundUp(end), size)
		if err := readExtent(ctx, file, extent{start, end - start}, buffer, use); err != nil {
			return err
		}
	}
	return nil
}

func readExtent(ctx context.Context, file *os.File, x extent, buffer []byte, use dataFunc) error {
	for offset := x.offset; offset < x.end() && ctx.Err() == nil; offset += int64(len(buffer)) {
		data := buffer[:min(x.end()-offset, int64(len(buffer)))]
		if _, err := file.ReadAt(data, offset); errors.Is(err, io.EOF) {
			return errShortened
		} else if err != nil {
			return err
		}
		if err := use(offset, data); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// withoutZeros returns a dataFunc that passes data on to use, except for the units that contain only zeros.
func withoutZeros(unit int, use dataFunc) dataFunc {
	return func(offset int64, data []byte) error {
		for start := 0; start < len(data); start += unit {
			end := start
			for end < len(data) && !isZeros(data[end:min(end+unit, len(data))]) {
				end = min(end+unit, len(data))
			}
			if end == start {
				continue
			}
			if err := use(offset+int64(start), data[start:end]); err != nil {
				return err
			}
			start = end
		}
		return nil
	}
}

func isZeros(data []byte) bool {
	return len(data) == 0 || data[0] == 0 && bytes.Equal(data[1:], data[:len(data)-1])
}

// findExtents returns the parts of a file that aren't blocks of zeros. If there are too many, they include the shortest holes.
func findExtents(ctx context.Context, file *os.File, size int64, buffer []byte) (extents []extent, _ error) {
	leastGap := int64(block)
	err := readData(ctx, file, size, buffer, withoutZeros(block, func(offset int64, data []byte) error {
		extents = appendExtent(extents, extent{offset, int64(len(data))}, leastGap)
		for len(extents) >= maxExtents {
			leastGap *= 2
			joined := extents[:0]
			for _, x := range extents {
				joined = appendExtent(joined, x, leastGap)
			}
			extents = joined
		}
		return nil
	}))
	return extents, err
}

// appendExtent appends an extent, or joins it with the last one if fewer than leastGap bytes lie between them.
func appendExtent(extents []extent, x extent, leastGap int64) []extent {
	if len(extents) == 0 || x.offset-extents[len(extents)-1].end() >= leastGap {
		return append(extents, x)
	}
	last := &extents[len(extents)-1]
	last.length = x.end() - last.offset
	return extents
}
