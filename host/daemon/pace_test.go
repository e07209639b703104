package daemon

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/link"
)

func TestHandshakesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, working := make(pacer, 1), make(chan net.Conn, 2)
		for range 2 {
			client, server := net.Pipe()
			go func() { _, _ = client.Write([]byte{0}) }()
			go func() {
				conn := &pacedConn{Conn: server, pacer: slots}
				_, _ = conn.Read(make([]byte, 1))
				working <- conn
			}()
		}
		for range 2 {
			if synctest.Wait(); len(working) != 1 {
				t.Fatalf("%d handshakes are at work, want 1", len(working))
			}
			endPacing(<-working)
		}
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
	go func() { _ = server.Serve(pacedListener{agents, newPacer()}) }()
	defer server.Stop()
	conf, _, err := mutualTLS(files)
	check(err)
	for _, l := range []net.Listener{web, agents} {
		for i := range 4 * cap(newPacer()) {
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
