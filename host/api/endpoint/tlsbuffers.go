package endpoint

import (
	"context"
	"net/http"
	"sync"
)

const (
	// tlsOverhead covers the state of a TLS connection, and the space that it reserves when it sees the header of a long record.
	tlsOverhead = 32 << 10
	// tlsPerByte is the memory charged for each byte that TLS holds. TLS has two buffers, and each grows by doubling.
	tlsPerByte = 4
	// tlsUsualMost is the most that TLS holds for an ordinary body: one record, plus the data that it has read ahead.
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

// Hold records how many of the client's bytes TLS is holding. It returns an error if the principal has no room for them. The caller must
// then close the connection.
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

// chargeConn calls pay with size plus the memory of the request's TLS connection, if any. It calls pay again whenever that memory grows.
// refund gives everything back by calling pay with a negative amount.
func chargeConn(r *http.Request, size int, pay func(bytes int) error) (refund func(), err error) {
	b, ok := r.Context().Value(tlsBuffersKey{}).(*TLSBuffers)
	if !ok {
		return func() { _ = pay(-size) }, pay(size)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	// Charge for a body of known length in advance. If there is no room, an ordinary client then gets an error response instead of a closed
	// connection.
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
