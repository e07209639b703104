//go:build linux || windows

package pull

import (
	"bufio"
	"errors"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/klauspost/compress/zstd"

	"github.com/mezzo-cluster/mezzo/internal/image/unpack"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory/capped"
)

// open is like layer.Uncompressed, but uses a faster library for remote layers.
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
	content, err := capped.Decompress(limit, r)
	if err != nil {
		return nil, errors.Join(err, compressed.Close())
	}
	return &decompressed{Reader: room.Limit(content), compressed: r, Closer: compressed, limit: limit}, nil
}

// decompressed reads a layer's content. At the end, it drains the compressed stream, because the digest is checked only at EOF.
type decompressed struct {
	io.Reader
	io.Closer
	compressed io.Reader
	limit      memory.Limit
}

// Read implements io.Reader.
func (d *decompressed) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) { // a later frame needs too much memory
		return n, d.limit.Exceeded()
	}
	if errors.Is(err, io.EOF) {
		if _, failed := io.Copy(io.Discard, d.compressed); failed != nil {
			return n, failed
		}
	}
	return n, err
}
