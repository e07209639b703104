// Package clusterca lets a new client fetch the cluster's CA from a master, and check the CA against a fingerprint.
//
// It imports only the standard library.
package clusterca

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

const fetchTimeout = 10 * time.Second

// ErrNotShown means that a server sent its certificate without the CA. This happens with certificates from `mezzo tls init`.
var ErrNotShown = errors.New("the server doesn't send its CA along with its certificate")

// Fingerprint returns "sha256:" followed by the certificate's hash, the same hash that browsers and openssl show.
func Fingerprint(ca *x509.Certificate) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(ca.Raw)) }

// Matches reports whether ca has the given fingerprint. It ignores case, colons and white space, and "sha256:" is optional.
func Matches(ca *x509.Certificate, fingerprint string) bool {
	return digits(fingerprint) == digits(Fingerprint(ca))
}

func digits(fingerprint string) string {
	text := strings.Join(strings.Fields(strings.ToLower(fingerprint)), "")
	return strings.ReplaceAll(strings.TrimPrefix(text, "sha256:"), ":", "")
}

// Fetch returns the CA that the server at host:port sends in its TLS handshake. Anybody could have answered, so check the CA's
// fingerprint before you trust it.
func Fetch(ctx context.Context, address string) (*x509.Certificate, error) {
	dialer := tls.Dialer{
		NetDialer: &net.Dialer{Timeout: fetchTimeout},
		Config:    &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}, //nolint:gosec // we send no data; callers check the CA
	}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("get the CA from %s: %w", address, err)
	}
	defer conn.Close()
	chain := conn.(*tls.Conn).ConnectionState().PeerCertificates //nolint:forcetypeassert // tls.Dialer always returns a *tls.Conn
	ca := chain[len(chain)-1]
	if !slices.ContainsFunc(chain[:len(chain)-1], func(c *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil }) {
		return nil, fmt.Errorf("get the CA from %s: %w", address, ErrNotShown)
	}
	return ca, nil
}
