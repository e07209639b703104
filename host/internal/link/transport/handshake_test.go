package transport

import (
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/localca"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
)

// tlsOf creates a CA, and issues a certificate for this machine.
func tlsOf(t *testing.T, name string) *config.TLS {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "tls")
	if _, err := localca.Init(dir, []certificate.Machine{{name, "127.0.0.1"}}, time.Now()); err != nil {
		t.Fatal(err)
	}
	return &config.TLS{
		CertFile: filepath.Join(dir, name, localca.CertFile), KeyFile: filepath.Join(dir, name, localca.KeyFile),
		CAFile: filepath.Join(dir, localca.CAFile),
	}
}

// Each time the master refuses an agent's certificate, the agent learns why.
func TestRefusedAgentLearnsWhy(t *testing.T) {
	t.Parallel()
	ours, theirs := tlsOf(t, "master1"), tlsOf(t, "stranger")
	log := slog.New(slog.DiscardHandler)
	handshake, err := tlsconfig.ForAgents(ours, nil, nil, log)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := link.NewServer(handshake, 10, log)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	connect := func(c *config.TLS) error {
		f, err := NewFinder(&config.Agent{TLS: c}, slog.Default())
		if err != nil {
			t.Fatal(err)
		}
		conn, err := f.Connect(t.Context(), l.Addr().String())
		if err == nil {
			conn.Close()
		}
		return err
	}
	for range 20 {
		err := connect(&config.TLS{CertFile: theirs.CertFile, KeyFile: theirs.KeyFile, CAFile: ours.CAFile})
		if err == nil || !strings.Contains(err.Error(), "refused the connection: remote error: tls: bad certificate") ||
			!strings.Contains(err.Error(), "certificate signed by unknown authority") {
			t.Fatalf("got %v", err)
		}
	}
	if err := connect(ours); err != nil {
		t.Error(err)
	}
}
