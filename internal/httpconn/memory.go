package httpconn

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// These are upper bounds for the memory that a connection takes, in bytes. Package conntest checks them.
const (
	// Overhead is for the buffers and goroutines of a connection and its request. Stacks make up about half of it.
	Overhead = 40 << 10
	// URLs cost more than header fields: the server decodes and splits them, and puts escaped copies into redirects and errors.
	perURLByte, perByte, perLine = 16, 3, 160

	// tlsOverhead covers the state of a TLS connection, and the space that it reserves when it sees the header of a long record.
	tlsOverhead = 32 << 10
	// perTLSByte is for each byte that TLS holds. TLS has two buffers, and each grows by doubling.
	perTLSByte = 4
	// Lists of short items, such as protocols or host names, take many times their length once they're parsed.
	perHandshakeByte, perCertificateByte = 16, 32
)

const (
	// mostAhead limits each read from the connection under TLS. Otherwise, TLS would fill its buffers, however large they have grown.
	mostAhead = 8 << 10
	// mostWithoutText is how many bytes TLS may read without returning any data. It's more than the longest record. Without it, TLS would
	// buffer up to 256 KiB of a handshake message, even after the handshake.
	mostWithoutText = 20 << 10
	// longestHandshake is the same limit for the handshake.
	longestHandshake = 36 << 10
	// usualMost is the most that TLS holds for an ordinary body: one record, plus the data that it has read ahead.
	usualMost = 25 << 10
)

var errNoText = errors.New("the client sends too many TLS messages without any data")

// Spare wraps l for use under a Listener. Connections that aren't serving a trusted client share a budget of total bytes. They may be new,
// idle, refused, or waiting for the client to read the end of a response. Handlers must call strangers.TrustRequest and Charge.
// Set secure if the Listener uses TLS, so that handshakes take turns by source.
func Spare(l net.Listener, total int, secure bool) *strangers.Listener {
	return strangers.Limit(l, strangers.Budget{Each: Overhead, Total: total, Paced: secure, Bursts: true})
}

func (t tally) memory() int { return perURLByte*t.url + perByte*t.bytes + perLine*(t.lines+t.commas) }

// unverified returns the memory used by client certificates that aren't part of a verified chain. They can contain anything.
func unverified(s *tls.ConnectionState) (bytes int) {
	needed := slices.Concat(s.VerifiedChains...)
	for _, cert := range s.PeerCertificates {
		if !slices.Contains(needed, cert) {
			bytes += perCertificateByte * len(cert.Raw)
		}
	}
	return bytes
}

// meter is the connection below TLS. It tracks how many bytes TLS has read and must keep in memory.
type meter struct {
	net.Conn

	of *Conn
}

// Read implements net.Conn.
func (m meter) Read(b []byte) (int, error) {
	c := m.of
	if c.pending > longestHandshake || c.state != nil && c.pending > mostWithoutText {
		return 0, errNoText
	}
	n, err := m.Conn.Read(b[:min(len(b), mostAhead)])
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending += n
	c.buffered = max(c.buffered, c.pending)
	if full := c.settle(); full != nil {
		return 0, full
	}
	return n, err
}

// memory estimates the connection's memory use. TLS buffers never shrink. The caller holds mu.
func (c *Conn) memory() int {
	bytes := Overhead + c.frame.most
	if c.state != nil {
		return bytes + tlsOverhead + perTLSByte*c.buffered + c.certificates
	}
	if c.buffered > 0 {
		return bytes + tlsOverhead + perHandshakeByte*strangers.WeighHandshake(c.buffered)
	}
	return bytes
}

// settle reports the connection's memory use to the budgets. If it returns an error, the connection must be closed. The caller holds mu.
func (c *Conn) settle() error {
	now := c.memory()
	if now != c.held {
		c.held = now
		strangers.Hold(c.raw, now-Overhead)
	}
	if c.pay == nil || now <= c.paid {
		return nil
	}
	err := c.pay(now - c.paid)
	if err == nil {
		c.paid = now
	}
	return err
}

// Charge calls pay with the memory of a request and its connection, and again whenever that grows. If pay fails later, the connection ends.
// refund gives everything back by calling pay with a negative amount. If r didn't come through a Listener, the amount is the parameter otherwise.
func Charge(r *http.Request, otherwise int, pay func(bytes int) error) (refund func(), err error) {
	c, ok := r.Context().Value(connKey{}).(*Conn)
	if !ok {
		return func() { _ = pay(-otherwise) }, pay(otherwise)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// Charge for a body of known length in advance. If there is no room, an ordinary client then gets an error response instead of a closed
	// connection.
	first := c.memory()
	if c.state != nil {
		first += perTLSByte * max(0, int(min(r.ContentLength, usualMost))-c.buffered)
	}
	if err := pay(first); err != nil {
		return nil, err
	}
	c.pay, c.paid = pay, first
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pay = nil
		_ = pay(-c.paid)
	}, nil
}
