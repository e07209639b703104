package daemon

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/internal/strangers/pacetest"
)

func TestHandshakesTakeTurns(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	pacetest.Check(t, func(l net.Listener, settings *tls.Config) net.Listener {
		return tls.NewListener(limitAgents(l, mostAgents, true, log), settings)
	})
	pacetest.Check(t, func(l net.Listener, settings *tls.Config) net.Listener {
		return tls.NewListener(limitMasters(l, mostRaft, log), settings)
	})
}

func TestUploadsTakeTurnsBySource(t *testing.T) { //nolint:paralleltest // it changes GOMAXPROCS
	pacetest.CheckReads(t, func(l net.Listener, h http.Handler) {
		s, err := serveHTTP(l, h, metrics.NewHTTP(), secured{}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.stop)
	})
}

func TestStalledAndFailedHandshakesHoldNoSlot(t *testing.T) {
	t.Parallel()
	files, log := tlsOf(t, "master1"), slog.New(slog.DiscardHandler)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	web, agents := loopbackListener(t), loopbackListener(t)
	s, err := serveHTTP(web, http.NotFoundHandler(), metrics.NewHTTP(), secured{tls: files}, log)
	check(err)
	defer s.stop()
	handshake, err := linkHandshake(files, nil, log)
	check(err)
	server := link.NewServer(handshake, 10, log)
	go func() { _ = server.Serve(limitAgents(agents, mostAgents, true, log)) }()
	defer server.Stop()
	conf, _, err := mutualTLS(files)
	check(err)
	for _, l := range []net.Listener{web, agents} {
		for i := range 32 * runtime.GOMAXPROCS(0) {
			conn, err := net.Dial("tcp", l.Addr().String())
			check(err)
			defer conn.Close()
			_, _ = conn.Write([]byte([]string{"\x16", "this isn't TLS"}[i%2]))
		}
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: 9 * time.Second}, "tcp", l.Addr().String(), conf)
		check(err)
		_ = conn.Close()
	}
}
