package tlsconfig

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// caFile writes a CA's certificate to a file. If parent is nil, the certificate is self-signed.
func caFile(t *testing.T, name string, parent *tls.Certificate) (string, *tls.Certificate) {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true}
	parent = cmp.Or(parent, &tls.Certificate{Leaf: template, PrivateKey: key})
	der, createErr := x509.CreateCertificate(rand.Reader, template, parent.Leaf, public, parent.PrivateKey)
	leaf, parseErr := x509.ParseCertificate(der)
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := errors.Join(createErr, parseErr, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file, &tls.Certificate{Leaf: leaf, PrivateKey: key}
}

// Whoever trusts a CA also trusts the CAs that it has signed.
func TestRelatedCAs(t *testing.T) {
	t.Parallel()
	root, signer := caFile(t, "company", nil)
	machines, _ := caFile(t, "machines", signer)
	people, _ := caFile(t, "people", signer)
	for _, one := range []struct{ cluster, clients, want string }{
		{machines, people, ""},
		{machines, machines, "the cluster's own CA"},
		{root, people, "every client can join as an agent"},
		{machines, root, "every agent can sign in"},
	} {
		s := Daemon{TLS: &config.TLS{CAFile: one.cluster}, Auth: []*config.Authentication{{Scheme: "certificate", CAFile: one.clients}}}
		if got := s.sharedCAs(); (got == nil) != (one.want == "") || !strings.Contains(fmt.Sprint(got), one.want) {
			t.Errorf("got %v, want %q", got, one.want)
		}
	}
}
