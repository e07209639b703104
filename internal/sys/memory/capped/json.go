package capped

import (
	"bytes"
	"io"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// JSON returns a reader for a JSON document. It fails as soon as the document is too large to be decoded within the limit.
func JSON(l memory.Limit, document io.ReadCloser) io.ReadCloser {
	return &jsonInput{ReadCloser: document, limit: l, room: l.Room()}
}

type jsonInput struct {
	io.ReadCloser
	limit memory.Limit
	room  int64
}

// Read implements io.Reader.
func (in *jsonInput) Read(p []byte) (int, error) {
	const perValue = 300 // even "{}" becomes a whole struct, in a slice that is copied as it grows
	n, err := in.ReadCloser.Read(p)
	if in.room -= int64(2*n + perValue*bytes.Count(p[:n], []byte(","))); in.room < 0 {
		return 0, in.limit.Exceeded()
	}
	return n, err
}
