package bearer

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// These limit an issuer's responses, in bytes. A tenant can run an issuer. Headers and responses with tokens are decoded into maps, which can take
// 50 times as much memory. Certificates can take even more.
const (
	maxDocument       = 1 << 20
	maxTokenResponse  = 128 << 10
	maxResponseHeader = 64 << 10
	maxHandshake      = 32 << 10
)

// maxURL limits an issuer's URLs, in bytes. Anybody can make the master copy one into a redirect.
const maxURL = 2048

const (
	// maxConnections limits the connections of each HTTP client to an issuer.
	maxConnections = 8
	// maxIdle limits a client's unused connections to all servers, because an issuer can keep naming new ones.
	maxIdle = 2
)

// KeyURL returns the public keys at a JWKS URL. They're fetched when the first token arrives. If roots is nil, the machine's
// CAs are trusted.
func KeyURL(address string, roots *x509.CertPool, log *slog.Logger) (*Keys, error) {
	client := newClient(roots, maxDocument)
	read := func(ctx context.Context) (*jose.JSONWebKeySet, error) { return fetchKeys(ctx, client, address) }
	return &Keys{log: log, read: read}, checkURL(address)
}

// checkURL refuses a URL if it's very long, or if others on the network could forge its responses.
func checkURL(address string) error {
	if len(address) > maxURL {
		return fmt.Errorf("the URL that begins with %.80q is longer than %d bytes", address, maxURL)
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && (u.Scheme != "http" || !net.ParseIP(u.Hostname()).IsLoopback()) {
		return fmt.Errorf("%q must be a URL without credentials that begins with https://, or with http:// and a loopback address", address)
	}
	return nil
}

// newClient returns a client that follows no redirects: they could lead away from TLS. maxBody limits its responses, in bytes.
func newClient(roots *x509.CertPool, maxBody int64) *http.Client {
	return &http.Client{
		Timeout:       readTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: limitedTransport{maxBody, &http.Transport{
			Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute, MaxConnsPerHost: maxConnections, MaxIdleConns: maxIdle,
			DialContext: dial, TLSHandshakeTimeout: readTimeout, // Go keeps connecting after a request has timed out
			TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, MaxResponseHeaderBytes: maxResponseHeader,
		}},
	}
}

// dial returns a connection that is reset when it's closed. Otherwise, it would keep its port for a minute, and a flood of fake sign-ins
// could leave no ports for real ones.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: readTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is gone
	}
	return &limitedConn{Conn: conn}, nil
}

// limitedConn reads up to maxHandshake bytes before its first request.
type limitedConn struct {
	net.Conn

	read  int
	inUse atomic.Bool
}

// Read implements net.Conn.
func (c *limitedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.inUse.Load() {
		return n, err
	}
	if c.read += n; c.read > maxHandshake {
		return 0, fmt.Errorf("the server's TLS handshake is longer than %d KiB", maxHandshake>>10)
	}
	return n, err
}

// markInUse lifts the limit of the limitedConn below conn. With a proxy, there can be two layers of TLS.
func markInUse(conn net.Conn) {
	switch conn := conn.(type) {
	case *tls.Conn:
		markInUse(conn.NetConn())
	case *limitedConn:
		conn.inUse.Store(true)
	}
}

// limitedTransport refuses responses with a long body.
type limitedTransport struct {
	maxBody int64
	next    http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { markInUse(got.Conn) }}
	resp, err := t.next.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, t.maxBody+1))
	if err != nil {
		return nil, err
	}
	if int64(len(body)) > t.maxBody {
		return nil, fmt.Errorf("the response is longer than %d KiB", t.maxBody>>10)
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

func fetchKeys(ctx context.Context, client *http.Client, address string) (*jose.JSONWebKeySet, error) {
	data, err := fetch(ctx, client, address)
	if err != nil {
		return nil, err
	}
	return publicKeys(data)
}

func fetch(ctx context.Context, client *http.Client, address string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: status %d", address, resp.StatusCode)
	}
	return io.ReadAll(resp.Body)
}
