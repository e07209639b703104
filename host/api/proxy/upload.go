package proxy

import (
	"context"
	"io"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Each piece of a request's body becomes a frame in the tunnel, which all principals share. A frame of one byte takes about as long as one of
// shortPiece bytes, so a client that sends its body byte by byte could put thousands of frames ahead of other requests.
const shortPiece, shortPerSecond, shortBurst = 8 << 10, 1000, 200

// newUploadMeter returns the Meter for uploads. It counts the bytes that pieces are short of shortPiece. Longer pieces make up for those, so
// bulk transfers don't wait.
func newUploadMeter() *access.Meter {
	return access.NewMeter(shortPerSecond*shortPiece, shortBurst*shortPiece)
}

// upload is a request's body. Reads wait while its principal sends too many short pieces.
type upload struct {
	io.ReadCloser

	ctx   context.Context //nolint:containedctx // ends with the request
	who   access.Principal
	meter *access.Meter
}

// Read implements io.Reader. The last piece is free, so that ordinary calls don't wait.
func (u upload) Read(b []byte) (int, error) {
	n, err := u.ReadCloser.Read(b)
	if err != nil {
		return n, err
	}
	if wait := u.meter.Charge(u.who, shortPiece-n); wait > 0 && n < shortPiece {
		err = backoff.Sleep(u.ctx, wait)
	}
	return n, err
}
