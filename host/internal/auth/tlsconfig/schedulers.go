package tlsconfig

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// ToSchedulers returns the scheme and transport for a master's requests to the job schedulers, which use TLS if the
// master does. The transport rereads the certificate files for each connection.
func ToSchedulers(c *config.TLS) (scheme string, _ http.RoundTripper) {
	dialer := &net.Dialer{Timeout: 3 * time.Second}
	t := &http.Transport{DialContext: dialer.DialContext, IdleConnTimeout: 20 * time.Second}
	if c == nil {
		return "http", t
	}
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conf, _, err := Mutual(c)
		if err != nil {
			return nil, err
		}
		return (&tls.Dialer{NetDialer: dialer, Config: conf}).DialContext(ctx, network, address)
	}
	return "https", t
}
