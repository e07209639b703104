package bearer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// maxDocument limits what is read from an issuer, in bytes.
const maxDocument = 1 << 20

// maxConnections limits the connections of each HTTP client to an issuer.
const maxConnections = 8

// KeyURL returns the public keys at a JWKS URL. They're fetched when the first token arrives. If roots is nil, the machine's
// CAs are trusted.
func KeyURL(address string, roots *x509.CertPool, log *slog.Logger) (*Keys, error) {
	client := newClient(roots)
	read := func(ctx context.Context) (*jose.JSONWebKeySet, error) { return fetchKeys(ctx, client, address) }
	return &Keys{log: log, read: read}, checkURL(address)
}

// checkURL refuses addresses at which others on the network could answer.
func checkURL(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && (u.Scheme != "http" || !net.ParseIP(u.Hostname()).IsLoopback()) {
		return fmt.Errorf("%q must be a URL without credentials that begins with https://, or with http:// and a loopback address", address)
	}
	return nil
}

// newClient returns a client that follows no redirects: they could lead away from TLS.
func newClient(roots *x509.CertPool) *http.Client {
	return &http.Client{
		Timeout:       readTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute, MaxConnsPerHost: maxConnections,
			TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		},
	}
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
	return io.ReadAll(io.LimitReader(resp.Body, maxDocument))
}
