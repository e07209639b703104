package awkward

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// WithNoise adds a layer to an image. The layer has one file, /noise, with size bytes of incompressible data.
func WithNoise(image v1.Image, size int64) v1.Image {
	var b bytes.Buffer
	b.Grow(int(size + size/100))
	compressed := must(gzip.NewWriterLevel(&b, gzip.NoCompression))
	archive := tar.NewWriter(compressed)
	_ = archive.WriteHeader(&tar.Header{Name: "noise", Size: size, Mode: 0o644}) // if it fails, so does the copy
	must(io.CopyN(archive, rand.NewChaCha8([32]byte{}), size))
	_, _ = archive.Close(), compressed.Close() // they write to memory
	layer := must(tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil }))
	return must(mutate.AppendLayers(image, layer))
}

// Certificate is a self-signed certificate and its key. It's valid for clients, and for servers at 127.0.0.1 to 127.0.0.3.
type Certificate struct{ PEM, Key string }

// NewCertificate returns a certificate with a new key.
func NewCertificate() Certificate {
	public, private, err := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "awkward"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{{127, 0, 0, 1}, {127, 0, 0, 2}, {127, 0, 0, 3}}, DNSNames: []string{"localhost"},
	}
	der := must(x509.CreateCertificate(rand.NewChaCha8([32]byte{}), template, template, must(public, err), private))
	encode := func(kind string, b []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}))
	}
	return Certificate{PEM: encode("CERTIFICATE", der), Key: encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(private)))}
}

// Server returns a TLS configuration for a server with this certificate. If clients are given, the server accepts only those clients.
func (c Certificate) Server(clients ...Certificate) *tls.Config {
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{must(tls.X509KeyPair([]byte(c.PEM), []byte(c.Key)))}, ClientCAs: x509.NewCertPool(),
	}
	for _, client := range clients {
		config.ClientAuth = tls.RequireAndVerifyClientCert
		config.ClientCAs.AppendCertsFromPEM([]byte(client.PEM))
	}
	return config
}

// Helpers builds the credential helpers (see package helper), and returns their folder.
func Helpers(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	program := filepath.Join(folder, "helper")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", program, "github.com/mezzo-cluster/mezzo/test/awkward/helper") //nolint:gosec // our own
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the credential helper: %v\n%s", err, out)
	}
	for _, name := range []string{"password", "token", "empty", "broken", "hangs", "garbage", "endless"} {
		if err := os.Symlink(program, filepath.Join(folder, "docker-credential-"+name)); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}
