// Package remote has helpers for plugins that talk to a service over HTTP.
//
// It imports only the standard library.
package remote

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"strings"
)

// InClearText reports whether requests to a URL would cross the network unencrypted.
func InClearText(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "http" && u.Hostname() != "localhost" && (err != nil || !ip.IsLoopback())
}

// TLS returns a client configuration that trusts the CAs in a PEM file, or the system's CAs if caFile is empty.
func TLS(caFile string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile == "" {
		return c, nil
	}
	text, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	c.RootCAs = x509.NewCertPool()
	if !c.RootCAs.AppendCertsFromPEM([]byte(strings.TrimPrefix(string(text), "\ufeff"))) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", caFile)
	}
	return c, nil
}
