package daemon

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func copyFiles(t *testing.T, from, to []string) {
	t.Helper()
	for i := range from {
		data, err := os.ReadFile(from[i])
		noError(t, err)
		noError(t, os.WriteFile(to[i], data, 0o600))
	}
}

// serveAgents starts both listeners that an agent needs, and returns the address of the HTTP one.
func serveAgents(t *testing.T, files *config.TLS, log *slog.Logger) string {
	t.Helper()
	agents, err := listener.Listen("127.0.0.1:0", "a test")
	noError(t, err)
	handshake, err := tlsconfig.ForAgents(files, nil, nil, log)
	noError(t, err)
	links := link.NewServer(handshake, 10, log)
	go func() { _ = links.Serve(agents) }()
	t.Cleanup(links.Stop)
	web, err := listener.Listen("127.0.0.1:0", "a test")
	noError(t, err)
	s, err := (&Options{observers: observers{Log: log}}).serveHTTP(web, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, agents.Addr().String())
	}), tlsconfig.Daemon{TLS: files}, 10)
	noError(t, err)
	t.Cleanup(func() { s.Stop() })
	return web.Addr().String()
}

// The master and the agent get certificates from another CA while they run.
func TestCertificatesAreReadAgain(t *testing.T) {
	t.Parallel()
	master, agent, next := tlsOf(t, "master1"), tlsOf(t, "agent1"), tlsOf(t, "next")
	copyFiles(t, tlsconfig.Files(master), tlsconfig.Files(agent))
	out := &logged{}
	log := slog.New(slog.NewTextHandler(out, nil))
	address := serveAgents(t, master, log)
	f, err := transport.NewFinder(&config.Agent{TLS: agent}, log)
	noError(t, err)
	until := func(what string, holds func(error) bool) {
		t.Helper()
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		for tick := time.Tick(50 * time.Millisecond); ; <-tick {
			conn, err := f.Dial(ctx, address)
			if err == nil {
				_ = conn.Close()
			}
			if ctx.Err() != nil {
				t.Fatalf("%s: %v\n%s", what, err, out)
			}
			if holds(err) {
				return
			}
		}
	}
	copyFiles(t, []string{next.CertFile}, []string{master.CertFile})
	until("a certificate without its key is ignored", func(err error) bool {
		noError(t, err)
		return strings.Contains(out.String(), "private key does not match")
	})
	copyFiles(t, tlsconfig.Files(next), tlsconfig.Files(master))
	until("the master shows its new certificate", func(err error) bool { return err != nil && strings.Contains(err.Error(), "unknown authority") })
	copyFiles(t, tlsconfig.Files(next), tlsconfig.Files(agent))
	until("the agent connects with its new files", func(err error) bool { return err == nil })
}
