package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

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
	conn := tls.Client(listener.Batching(raw), forMaster(conf, host))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	greeting, err := awaitGreeting(ctx, conn, address)
	if IsRefusal(err) {
		err = fmt.Errorf("%w (%s)", err, whyRefused(conf))
	}
	return greeting, err
}

// IsRefusal reports whether a connection has failed because of either end's certificate. TLS alerts have no exported type.
func IsRefusal(err error) bool {
	text := fmt.Sprint(err)
	return strings.Contains(text, "tls: bad certificate") || strings.Contains(text, "tls: certificate required") ||
		errors.As(err, new(*tls.CertificateVerificationError))
}

// whyRefused says what is wrong with this agent's certificate. The master's alert doesn't give a reason.
func whyRefused(conf *tls.Config) string {
	if len(conf.Certificates) == 0 {
		return "the certificate from the join token has expired or been revoked, or the master's join_key_file lacks its key; " +
			"if renewal fails too, run `mezzo cluster leave` and join with a new token"
	}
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
