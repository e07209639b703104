package savedlogin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca/succession"
)

// dialTime is the limit for connecting to one server, so that a client soon tries the next.
const dialTime = 6 * time.Second

// transport connects with the given settings, and follows the login's CA to its successor. Without a CA, it's nil.
func (l Login) transport(settings *tls.Config) http.RoundTripper {
	if settings == nil || l.CA == "" {
		return nil
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTime}, Config: settings.Clone()}
		conn, err := dialer.DialContext(ctx, network, address)
		next := succession.Follow(settings.RootCAs, chainOf(conn, err))
		if next == nil {
			return conn, err
		}
		l.update(func(saved *Login) {
			if saved.CA == l.CA {
				saved.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: next.Raw}))
			}
		})
		if err == nil {
			return conn, nil
		}
		dialer.Config.RootCAs = x509.NewCertPool()
		dialer.Config.RootCAs.AddCert(next)
		return dialer.DialContext(ctx, network, address)
	}
	return &http.Transport{DialTLSContext: dial, MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute}
}

// chainOf returns the certificates that a server has sent, whether or not the handshake accepted them.
func chainOf(conn net.Conn, err error) []*x509.Certificate {
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return refused.UnverifiedCertificates
	}
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.ConnectionState().PeerCertificates
	}
	return nil
}

// Lineage is the same for logins to one cluster, before and after its CA was replaced. Never trust a server because of it.
func (l Login) Lineage() string {
	if all := certificates([]byte(l.CA)); len(all) > 0 {
		if ca, err := x509.ParseCertificate([]byte(all[0])); err == nil {
			return clusterca.Lineage(ca)
		}
	}
	return l.CA
}
