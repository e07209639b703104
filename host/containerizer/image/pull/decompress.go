//go:build linux || windows

package pull

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime/debug"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/mezzo-cluster/mezzo/host/containerizer/image/unpack"
	"github.com/mezzo-cluster/mezzo/host/fetcher/memory"
)

// open returns the content of a layer. It does what the layer's Uncompressed does, with a faster library.
func (s *source) open(layer v1.Layer, limit memory.Limit, room *unpack.Room) (io.ReadCloser, error) {
	if !s.remote {
		return layer.Uncompressed()
	}
	compressed, err := layer.Compressed()
	if err != nil {
		return nil, err
	}
	return newDecompressed(compressed, limit, room)
}

func newDecompressed(compressed io.ReadCloser, limit memory.Limit, room *unpack.Room) (io.ReadCloser, error) {
	const buffer = 64 << 10
	r := bufio.NewReaderSize(room.Limit(compressed), buffer)
	content, err := decompress(r, limit)
	if err != nil {
		return nil, errors.Join(err, compressed.Close())
	}
	return &decompressed{Reader: room.Limit(content), compressed: r, Closer: compressed, limit: limit}, nil
}

// decompress recognizes a format by its first bytes, because registries don't always name it.
func decompress(r *bufio.Reader, limit memory.Limit) (io.Reader, error) {
	magic, err := r.Peek(4)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}):
		return gzip.NewReader(r)
	case bytes.HasPrefix(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return newZstd(r, limit)
	case bytes.HasPrefix(magic, []byte("BZh")):
		return bzip2.NewReader(r), nil
	case bytes.HasPrefix(magic, []byte("\xfd7zX")):
		return limit.XZ(r)
	default:
		return r, nil
	}
}

func newZstd(r *bufio.Reader, limit memory.Limit) (io.Reader, error) {
	var h zstd.Header
	if start, _ := r.Peek(zstd.HeaderMaxSize); h.Decode(start) == nil { // if not, the decoder will report the error
		if h.SingleSegment {
			h.WindowSize = h.FrameContentSize
		}
		size := int64(min(h.WindowSize, math.MaxInt64))
		if err := limit.Check(size, fmt.Sprintf("a zstd window of %d MiB", size>>20), "compress with zstd -19 or less, without --long"); err != nil {
			return nil, err
		}
	}
	debug.FreeOSMemory()           // release the previous layer's window
	window := uint64(limit.Room()) //nolint:gosec // never negative
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window), zstd.WithDecoderMaxMemory(window))
}

// decompressed also reads what follows the compressed data: its digest is checked at the end.
type decompressed struct {
	io.Reader
	io.Closer
	compressed io.Reader
	limit      memory.Limit
}

// Read implements io.Reader.
func (d *decompressed) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) { // in a later frame
		return n, d.limit.Exceeded()
	}
	if errors.Is(err, io.EOF) {
		if _, failed := io.Copy(io.Discard, d.compressed); failed != nil {
			return n, failed
		}
	}
	return n, err
}
