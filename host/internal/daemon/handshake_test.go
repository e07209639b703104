package daemon

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/localca"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// logged is a log that tests read while it is written.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logged) await(t *testing.T, want ...string) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		text, missing := l.String(), ""
		for _, w := range want {
			if !strings.Contains(text, w) {
				missing = w
			}
		}
		if missing == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%q is not in the log:\n%s", missing, text)
		}
	}
}

// tlsOf makes a CA with a certificate for this machine.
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

// connect starts a TLS handshake and reads the answer to it.
func connect(t *testing.T, l net.Listener, conf *tls.Config) {
	t.Helper()
	conn, err := tls.Dial("tcp", l.Addr().String(), conf)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	_, _ = conn.Read(make([]byte, 1))
}

func TestFailedHandshakesAreLogged(t *testing.T) {
	t.Parallel()
	ours, theirs := tlsOf(t, "master1"), tlsOf(t, "stranger")
	other, _, err := tlsconfig.Mutual(theirs)
	if err != nil {
		t.Fatal(err)
	}
	out := &logged{}
	log := slog.New(slog.NewTextHandler(out, nil))

	web, err := listener.Listen("127.0.0.1:0", "a test")
	if err != nil {
		t.Fatal(err)
	}
	s, err := (&Options{observers: observers{Log: log}}).serveHTTP(web, http.NotFoundHandler(), tlsconfig.Daemon{TLS: ours}, 10)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	connect(t, web, other)
	out.await(t, "TLS handshake failed", "client=127.0.0.1:", "remote error: tls: bad certificate")
	if resp, err := http.Get("http://" + web.Addr().String()); err == nil {
		resp.Body.Close()
	}
	out.await(t, "client sent an HTTP request to an HTTPS server")

	handshake, err := tlsconfig.ForAgents(ours, nil, nil, log)
	if err != nil {
		t.Fatal(err)
	}
	agents, err := listener.Listen("127.0.0.1:0", "a test")
	if err != nil {
		t.Fatal(err)
	}
	server := link.NewServer(handshake, 10, log)
	go func() { _ = server.Serve(agents) }()
	defer server.Stop()
	connect(t, agents, &tls.Config{InsecureSkipVerify: true, Certificates: other.Certificates}) //nolint:gosec // only the server is to refuse
	out.await(t, "certificate=stranger", "certificate signed by unknown authority")
}
