package endpoint

import (
	"context"
	"net/http"
	"sync"
)

const (
	// tlsOverhead is for the state of a TLS connection, and for the room that the header of a long record makes it reserve.
	tlsOverhead = 32 << 10
	// tlsPerByte is for its two buffers, which grow by doubling.
	tlsPerByte = 4
	// tlsUsualMost is the most that an ordinary body makes TLS hold: a record, and what it has read ahead.
	tlsUsualMost = 25 << 10
)

// TLSBuffers charges the memory of a TLS connection to its open request. A client can make the buffers grow at any time, and they
// never shrink. The zero value is ready for use, and it is safe for concurrent use.
type TLSBuffers struct {
	mu         sync.Mutex
	most, paid int                   // the most bytes held at once, and how many of those are paid for
	pay        func(bytes int) error // nil between requests
}

type tlsBuffersKey struct{}

// WithTLSBuffers returns a context for the requests of a TLS connection.
func WithTLSBuffers(ctx context.Context, b *TLSBuffers) context.Context {
	return context.WithValue(ctx, tlsBuffersKey{}, b)
}

// Hold reports that TLS holds that many bytes from the client. After an error, the connection must end: its principal has no room.
func (b *TLSBuffers) Hold(bytes int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.most = max(b.most, bytes); b.pay == nil || b.most <= b.paid {
		return nil
	}
	err := b.pay(tlsPerByte * (b.most - b.paid))
	if err == nil {
		b.paid = b.most
	}
	return err
}

// chargeConn calls pay with size plus the memory of the request's TLS connection, if it has one, and again whenever that grows. refund
// calls it with the negative sum.
func chargeConn(r *http.Request, size int, pay func(bytes int) error) (refund func(), err error) {
	b, ok := r.Context().Value(tlsBuffersKey{}).(*TLSBuffers)
	if !ok {
		return func() { _ = pay(-size) }, pay(size)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	// A body of known length is paid for in advance, so that an ordinary client gets a response if there is no room.
	size, b.paid = size+tlsOverhead, max(b.most, int(min(r.ContentLength, tlsUsualMost)))
	if err := pay(size + tlsPerByte*b.paid); err != nil {
		return nil, err
	}
	b.pay = pay
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pay = nil
		_ = pay(-size - tlsPerByte*b.paid)
	}, nil
}
