package daemon

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// In each handshakePeriod, failed handshakes are logged once for each client and reason, and at most maxHandshakes
// times, so that a port scanner can't fill the disk.
const (
	handshakePeriod = time.Minute
	maxHandshakes   = 20
	// maxReason is the maximum length of texts from clients, such as the name in a certificate.
	maxReason = 300
)

// handshakeLog logs TLS handshakes that fail on a listener.
type handshakeLog struct {
	log *slog.Logger

	mu      sync.Mutex
	since   time.Time
	logged  map[string]bool // by client and reason, since then
	skipped int
}

func newHandshakeLog(log *slog.Logger) *handshakeLog { return &handshakeLog{log: log} }

// failed logs one failed handshake. name is what the client's certificate calls it, if it showed one.
func (h *handshakeLog) failed(address, name, reason string) {
	if reason == io.EOF.Error() {
		return // it connected and left, as health checks do
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	name, reason = name[:min(len(name), maxReason)], reason[:min(len(reason), maxReason)]
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); now.Sub(h.since) >= handshakePeriod {
		if h.skipped > 0 {
			h.log.Warn("more TLS handshakes failed", "count", h.skipped, "since", h.since)
		}
		h.since, h.logged, h.skipped = now, map[string]bool{}, 0
	}
	key := host + " " + reason
	if h.logged[key] || len(h.logged) >= maxHandshakes {
		h.skipped++
		return
	}
	h.logged[key] = true
	h.log.Warn("TLS handshake failed", "client", address, "certificate", name, "reason", reason)
}

// serve does a server's half of a handshake, and logs why it fails.
func (h *handshakeLog) serve(conn net.Conn, conf *tls.Config) (*tls.Conn, error) {
	secure := tls.Server(conn, conf)
	if err := secure.Handshake(); err != nil { //nolint:noctx // the connection has a deadline
		h.failed(conn.RemoteAddr().String(), nameShown(err), err.Error())
		return nil, err
	}
	strangers.Trust(conn)
	return secure, nil
}

// nameShown returns the name in the certificate that caused a handshake error, or "".
func nameShown(err error) string {
	var unverified *tls.CertificateVerificationError
	if errors.As(err, &unverified) && len(unverified.UnverifiedCertificates) > 0 {
		return unverified.UnverifiedCertificates[0].Subject.CommonName
	}
	return ""
}

// greeted is a connection whose first bytes have been read into a buffer.
type greeted struct {
	net.Conn
	first *bufio.Reader
}

// Read implements net.Conn.
func (c greeted) Read(b []byte) (int, error) { return c.first.Read(b) }

// dialTLS connects to a listener for agents, which requires a client certificate. With TLS 1.3, the server checks the certificate
// after the client's handshake has succeeded, so dialTLS waits for the server's first byte or its error.
func dialTLS(ctx context.Context, conf *tls.Config, address string) (net.Conn, error) {
	raw, err := dialMaster(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return startTLS(ctx, conf, raw, address)
}

// startTLS does the rest of dialTLS on a TCP connection.
func startTLS(ctx context.Context, conf *tls.Config, raw net.Conn, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	conn := tls.Client(raw, forMaster(conf, host))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	greeting, err := awaitGreeting(ctx, conn, address)
	if text := fmt.Sprint(err); strings.HasSuffix(text, "tls: bad certificate") || strings.HasSuffix(text, "tls: certificate required") {
		err = fmt.Errorf("%w (%s)", err, whyRefused(conf))
	}
	return greeting, err
}

// whyRefused says what is wrong with this agent's certificate. The master's alert doesn't give a reason.
func whyRefused(conf *tls.Config) string {
	own := conf.Certificates[0]
	options := x509.VerifyOptions{Roots: conf.RootCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, der := range own.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			options.Intermediates.AddCert(cert)
		}
	}
	if _, err := own.Leaf.Verify(options); err != nil {
		return "cert_file: " + err.Error()
	}
	return "cert_file is valid here; the master's log has the reason"
}

// awaitGreeting waits for the first byte from a master. On error, it closes the connection.
func awaitGreeting(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	c := greeted{conn, bufio.NewReaderSize(conn, 16)}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })
	_, err := c.first.Peek(1)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("the master at %s refused the connection: %w", address, err)
	}
	return c, nil
}
