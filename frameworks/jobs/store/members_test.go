package store

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// relay passes connections on to an address, as anybody can at the port of a scheduler that is down. It returns its own address.
func relay(t *testing.T, to string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if out, err := net.Dial("tcp", to); err == nil {
				go func() { io.Copy(out, in); out.Close() }()
				io.Copy(in, out)
			}
			in.Close()
		}
	}()
	return l.Addr().String()
}

// Otherwise, a scheduler that has lost its data would take its own answer for a peer's, and start an empty group.
func TestRelayedAnswerDoesNotCount(t *testing.T) {
	t.Parallel()
	free, err := net.Listen("tcp", "127.0.56.1:0")
	must(t, err)
	own := free.Addr().String()
	free.Close()
	o := Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Listen: own, Address: own, Peers: []string{own, relay(t, own)}}
	o.TLS, _ = listener.SharedKeyTLS("test", "a test", []string{strings.Repeat("k", 32)})
	s, err := Open(o)
	must(t, err)
	defer s.Close()
	peers := s.survey(t.Context(), o.Peers)
	must(t, peers[0].err)
	if p := peers[1]; p.err == nil || !strings.Contains(p.err.Error(), own) || p.greeting != (greeting{}) {
		t.Errorf("got %+v, want only an error that names %s", p, own)
	}
}
