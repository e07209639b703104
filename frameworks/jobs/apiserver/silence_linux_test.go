package apiserver

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// While the client's buffer is full, the kernel probes it ever more rarely, and soon waits longer than the limit.
func TestClientThatPausesIsNotSilent(t *testing.T) {
	t.Parallel()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for n := 1; n > 0; { // until the buffers are full
		_ = server.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
		n, _ = server.Write(make([]byte, 1<<20))
	}
	ended, cancel := context.WithCancel(ConnContext(t.Context(), server))
	cancel() // so that closeIfSilent looks only once
	closeIfSilent(ended, time.Millisecond)
	if _, err := server.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want a connection that is still open", err)
	}
}
