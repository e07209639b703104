package endpoint

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"sync/atomic"
)

// The minimum lengths for compressing a body, in bytes. The first is the same as in Mesos. Protobuf doesn't shrink much, so it's only
// compressed if that may save a round trip.
const (
	compressAbove         = 1 << 10
	compressProtobufAbove = 12 << 10
)

// compressorSize is about how many bytes a compressor takes.
const compressorSize = 1 << 20

// maxHeld is the length up to which a body is compressed before any of it is sent, so that it needs no compressor while it waits.
const maxHeld = 64 << 10

// body returns a writer for a response body of unknown length, and a function to call after the last write. If the
// client accepts gzip, the body is compressed once it is long enough. Set the response header before the first write;
// body takes care of Content-Encoding and Vary.
func body(w *longResponse, r *http.Request) (io.Writer, func() error) {
	if r.Method == http.MethodHead || r.Header.Get("Accept-Encoding") == "" ||
		!Accepts(r.Header, "Accept-Encoding", "gzip") {
		return w, func() error { return nil }
	}
	b := &gzipBody{w: w}
	return b, b.close
}

// spare is an idle compressor, or nil. Making one takes longer than the rest of a short response.
var spare atomic.Pointer[gzip.Writer]

type gzipBody struct {
	w    *longResponse
	held []byte
	zip  *gzip.Writer
}

// Write keeps the start of the body. Only a long body is compressed while it's sent.
func (b *gzipBody) Write(p []byte) (int, error) {
	if b.zip == nil {
		if len(b.held)+len(p) <= maxHeld {
			b.held = append(b.held, p...)
			return len(p), nil
		}
		if err := b.w.hold(compressorSize); err != nil {
			return 0, err
		}
		b.zip = b.begin(b.w)
		if _, err := b.zip.Write(b.held); err != nil {
			return 0, err
		}
		b.held = nil
	}
	return b.zip.Write(p)
}

func (b *gzipBody) begin(to io.Writer) *gzip.Writer {
	h := b.w.Header()
	h.Set("Content-Encoding", "gzip")
	h.Add("Vary", "Accept-Encoding")
	h.Del("Content-Length")
	if zip := spare.Swap(nil); zip != nil {
		zip.Reset(to)
		return zip
	}
	zip, _ := gzip.NewWriterLevel(to, gzip.BestSpeed) // BestSpeed is a valid level
	return zip
}

func (b *gzipBody) close() error {
	if b.zip != nil {
		return b.zip.Close()
	}
	if n := len(b.held); n >= compressProtobufAbove || n >= compressAbove && b.w.Header().Get("Content-Type") != TypeProtobuf {
		var out bytes.Buffer
		zip := b.begin(&out)
		_, _ = zip.Write(b.held) // a buffer doesn't fail
		_ = zip.Close()
		spare.Store(zip)
		b.held = out.Bytes()
	}
	_, err := b.w.Write(b.held)
	return err
}
