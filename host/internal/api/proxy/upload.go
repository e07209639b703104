package proxy

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Each piece of a request's body becomes a frame in the tunnel, which all principals share. A frame of one byte takes about as long as one of
// shortPiece bytes, so a client that sends its body byte by byte could put thousands of frames ahead of other requests.
const shortPiece, shortPerSecond, shortBurst = 8 << 10, 1000, 200

// newUploadMeter returns the Meter for uploads. It counts the bytes that pieces are short of shortPiece. Longer pieces make up for those, so
// bulk transfers don't wait.
func newUploadMeter() *auth.Meter {
	return auth.NewMeter(shortPerSecond*shortPiece, shortBurst*shortPiece)
}

// upload is a request's body. Reads wait while its principal sends too many short pieces.
type upload struct {
	io.ReadCloser

	ctx   context.Context //nolint:containedctx // ends with the request
	who   auth.Principal
	meter *auth.Meter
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

// detachedBody is a client's body whose reads return once it's closed. Otherwise, a client that withholds its body would keep a stream of
// the tunnel after its request has ended. The underlying read continues until the connection's read deadline. The buffer is allocated by the
// first read, because nobody is charged for it while the request waits to be admitted.
type detachedBody struct {
	from   io.Reader
	buffer []byte // an abandoned read must not write to the caller's buffer
	// reading has a token during each underlying read. interrupt puts one in that is never removed.
	reading chan struct{}
	closed  chan struct{}
	close   func()
}

func detached(from io.Reader) *detachedBody {
	closed := make(chan struct{})
	return &detachedBody{from: from, reading: make(chan struct{}, 1), closed: closed, close: sync.OnceFunc(func() { close(closed) })}
}

// Read implements io.Reader. Don't call it again after an error.
func (b *detachedBody) Read(p []byte) (int, error) {
	select {
	case b.reading <- struct{}{}:
	case <-b.closed:
		return 0, http.ErrBodyReadAfterClose
	}
	if b.buffer == nil {
		b.buffer = make([]byte, min(len(p), maxRead))
	}
	var n int
	result := make(chan error, 1)
	go func(into []byte) {
		var err error
		n, err = b.from.Read(into)
		<-b.reading
		result <- err
	}(b.buffer[:min(len(p), len(b.buffer))])
	select {
	case err := <-result:
		return copy(p, b.buffer[:n]), err
	case <-b.closed:
		return 0, http.ErrBodyReadAfterClose
	}
}

// Close implements io.Closer.
func (b *detachedBody) Close() error {
	b.close()
	return nil
}

// interrupt closes the body, ends the underlying read, and waits for it.
func (b *detachedBody) interrupt(control *http.ResponseController) {
	b.close()
	_ = control.SetReadDeadline(time.Now())
	b.reading <- struct{}{}
}
