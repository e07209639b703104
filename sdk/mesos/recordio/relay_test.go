package recordio_test

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

func socketPair(t *testing.T) (near, far *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err == nil {
		far, err = l.AcceptTCP()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return near, far
}

// relayed returns both ends of a connection that passes through two relays, and a channel for the relays' results.
func relayed(ctx context.Context, t *testing.T) (ends []*net.TCPConn, results chan error) {
	t.Helper()
	results = make(chan error, 2)
	a, b := net.Pipe()
	for _, link := range []net.Conn{a, b} {
		end, inner := socketPair(t)
		ends = append(ends, end)
		go func() {
			defer inner.Close()
			results <- recordio.Relay(ctx, inner, link, link, func() { _ = link.Close() })
		}()
	}
	return ends, results
}

func TestRelayPassesHalfCloses(t *testing.T) {
	t.Parallel()
	ends, results := relayed(t.Context(), t)
	for n, text := range []string{"question", "answer"} {
		_, _ = io.WriteString(ends[n], text)
		_ = ends[n].CloseWrite()
		if got, err := io.ReadAll(ends[1-n]); string(got) != text || err != nil {
			t.Fatalf("got %q, %v; want %q", got, err, text)
		}
	}
	for range ends {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
}

func TestRelayPassesResets(t *testing.T) {
	t.Parallel()
	ends, _ := relayed(t.Context(), t)
	_, _ = ends[0].SetLinger(0), ends[0].Close()
	if _, err := io.ReadAll(ends[1]); err == nil {
		t.Error("a reset has arrived as a clean end")
	}
}

func TestRelayEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	ends, _ := relayed(ctx, t)
	cancel()
	for _, end := range ends {
		if _, err := io.ReadAll(end); err == nil {
			t.Error("an interrupted connection has ended cleanly")
		}
	}
}
