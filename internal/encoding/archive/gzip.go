//go:build linux

package archive

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"io"
)

func decompress(ctx context.Context, from io.Reader) (io.Reader, error) {
	buffered := bufio.NewReaderSize(from, 64<<10)
	if !beginsGzip(buffered) {
		return buffered, nil
	}
	member, err := gzip.NewReader(buffered)
	if err != nil {
		return nil, explainEnd(err)
	}
	return &paddedGzip{member: member, from: buffered, checkPadding: func() error { return checkRest(ctx, buffered) }}, nil
}

func beginsGzip(r *bufio.Reader) bool {
	start, _ := r.Peek(3) // on error, the next read fails too
	return string(start) == "\x1f\x8b\x08"
}

// paddedGzip reads gzip members, and ignores zero padding after the last member. It's needed because bsdtar pads its
// output when it writes to a pipe, and package gzip rejects the padding.
type paddedGzip struct {
	member       *gzip.Reader
	from         *bufio.Reader
	checkPadding func() error
}

// Read implements io.Reader.
func (g *paddedGzip) Read(p []byte) (int, error) {
	g.member.Multistream(false)
	n, err := g.member.Read(p)
	if !errors.Is(err, io.EOF) {
		return n, err
	}
	if beginsGzip(g.from) {
		return n, g.member.Reset(g.from)
	}
	if err := g.checkPadding(); err != nil {
		return n, err
	}
	return n, io.EOF
}
