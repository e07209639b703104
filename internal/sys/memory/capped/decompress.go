// Package capped reads compressed data, zip directories and JSON within a memory.Limit. If an archive declares how much memory it needs,
// that's checked before the memory is allocated. Zip directories and JSON fill memory too fast for Limit.Watch, so they're measured while
// they're read. The package imports only memory of ours.
package capped

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime/debug"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

const mib = 1 << 20

// Decompress returns a reader that decompresses gzip, bzip2, xz or zstd within the memory limit. It detects the format from the
// first bytes, because file names and media types are often wrong. If the data has none of these formats, it returns r itself.
func Decompress(l memory.Limit, r *bufio.Reader) (io.Reader, error) {
	magic, err := r.Peek(4)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}):
		return gzip.NewReader(r)
	case bytes.HasPrefix(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return newZstd(l, r)
	case bytes.HasPrefix(magic, []byte("BZh")):
		return bzip2.NewReader(r), nil
	case bytes.HasPrefix(magic, []byte("\xfd7zX")):
		return XZ(l, r)
	default:
		return r, nil
	}
}

func newZstd(l memory.Limit, r *bufio.Reader) (io.Reader, error) {
	var h zstd.Header
	if start, _ := r.Peek(zstd.HeaderMaxSize); h.Decode(start) == nil { // if the header is invalid, the decoder reports that later
		if h.SingleSegment {
			h.WindowSize = h.FrameContentSize
		}
		size := int64(min(h.WindowSize, math.MaxInt64))
		if err := l.Check(size, fmt.Sprintf("a zstd window of %d MiB", size>>20), "compress with zstd -19 or less, without --long"); err != nil {
			return nil, err
		}
	}
	debug.FreeOSMemory()       // free the window buffer of any earlier decoder
	window := uint64(l.Room()) //nolint:gosec // never negative
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window), zstd.WithDecoderMaxMemory(window))
}
