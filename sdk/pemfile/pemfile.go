// Package pemfile reads certificates and keys for TLS, in any encoding that package textfile accepts.
package pemfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Trust returns a client's settings that trust the CAs in a file, or the system's CAs if the path is empty.
func Trust(path string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if path == "" {
		return c, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	c.RootCAs = x509.NewCertPool()
	if !c.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("no PEM certificate in %s", path)
	}
	return c, nil
}

// KeyPair is like tls.LoadX509KeyPair.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := textfile.Read(certFile)
	key, keyErr := textfile.Read(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
