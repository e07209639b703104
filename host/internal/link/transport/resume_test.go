package transport

import (
	"crypto/tls"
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
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
)

// greeter greets agents as a master does, and reports how their handshakes went.
type greeter struct {
	address string
	states  chan tls.ConnectionState
}

func newGreeter(t *testing.T, files *config.TLS, secret string) greeter {
	t.Helper()
	key, err := peer.NewKey(strings.Repeat(secret, 32))
	if err != nil {
		t.Fatal(err)
	}
	handshake, err := tlsconfig.ForAgents(files, key, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	g := greeter{l.Addr().String(), make(chan tls.ConnectionState, 1)}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			if secure, err := handshake(conn); err == nil {
				g.states <- secure.ConnectionState()
				_, _ = secure.Write([]byte{0})
			}
			conn.Close()
		}
	}()
	return g
}

func TestAgentResumesSessionWithOtherMasters(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "tls")
	if _, err := localca.Init(dir, []certificate.Machine{{"master1", "127.0.0.1"}, {"master2"}, {"agent1"}}, time.Now()); err != nil {
		t.Fatal(err)
	}
	files := func(name string) *config.TLS {
		return &config.TLS{
			CertFile: filepath.Join(dir, name, localca.CertFile), KeyFile: filepath.Join(dir, name, localca.KeyFile),
			CAFile: filepath.Join(dir, localca.CAFile),
		}
	}
	f, err := NewFinder(&config.Agent{TLS: files("agent1")}, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	connect := func(g greeter, name string) (resumed bool, _ error) {
		raw, err := net.Dial("tcp", g.address)
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		if _, err := startTLS(t.Context(), f.tls.Get().link, raw, name+":5053"); err != nil {
			return false, err
		}
		s := <-g.states
		if name := s.PeerCertificates[0].Subject.CommonName; name != "agent1" {
			t.Errorf("the master knows the agent as %q", name)
		}
		return s.DidResume, nil
	}
	first, second := newGreeter(t, files("master1"), "a"), newGreeter(t, files("master2"), "a")
	rekeyed := newGreeter(t, files("master1"), "b")
	for _, step := range []struct {
		what    string
		master  greeter
		name    string
		resumed bool
		err     string
	}{
		{"the first master", first, "master1", false, ""},
		{"the next leader", second, "master2", true, ""},
		{"a master with a new key", rekeyed, "master1", false, ""},
		{"an agent that poses as a master", newGreeter(t, files("agent1"), "c"), "master2", false, "not master2"},
		{"a master with another CA", newGreeter(t, tlsOf(t, "master2"), "c"), "master2", false, "unknown authority"},
		{"a master after these failures", rekeyed, "master1", true, ""},
	} {
		resumed, err := connect(step.master, step.name)
		if resumed != step.resumed || (err == nil) != (step.err == "") || err != nil && !strings.Contains(err.Error(), step.err) {
			t.Errorf("%s: resumed %t, error %v", step.what, resumed, err)
		}
	}

	f.leader, f.listeners = first.address, []string{first.address, second.address}
	f.renewSession(t.Context())
	<-first.states
	if resumed, err := connect(second, "master2"); !resumed {
		t.Errorf("the renewed session wasn't resumed: %v", err)
	}
}
