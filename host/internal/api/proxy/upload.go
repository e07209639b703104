package proxy

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// detachedBody wraps a client's body so that Close interrupts a blocked Read. Otherwise, a client that withholds its body would hold
// a tunnel stream open after its request has ended. The underlying read continues until the connection's read deadline.
type detachedBody struct {
	from   io.Reader
	most   int
	buffer []byte // an abandoned read must not write to the caller's buffer
	// reading is a semaphore that is held during each underlying read. The interrupt method acquires it and never releases it.
	reading chan struct{}
	closed  chan struct{}
	close   func()
}

// detached returns a body that reads at most this many bytes at a time.
func detached(from io.Reader, most int) *detachedBody {
	closed := make(chan struct{})
	closeOnce := sync.OnceFunc(func() { close(closed) })
	return &detachedBody{from: from, most: most, reading: make(chan struct{}, 1), closed: closed, close: closeOnce}
}

// Read implements io.Reader. Don't call it again after an error.
func (b *detachedBody) Read(p []byte) (int, error) {
	select {
	case b.reading <- struct{}{}:
	case <-b.closed:
		return 0, http.ErrBodyReadAfterClose
	}
	if b.buffer == nil {
		b.buffer = make([]byte, min(len(p), b.most))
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

// interrupt closes the body, and waits at most the grace period for the underlying read to end.
func (b *detachedBody) interrupt(control *http.ResponseController, grace time.Duration) {
	b.close()
	_ = control.SetReadDeadline(time.Now().Add(grace))
	b.reading <- struct{}{}
}
