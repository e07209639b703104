package stream

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// pipeListener accepts the connections in it.
type pipeListener struct {
	net.Listener

	conns chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return l.Listener.Accept()
}

func TestWaitingEventsShareAWriteButNoChunk(t *testing.T) {
	t.Parallel()
	s := Open(t.Context())
	for range 3 {
		s.Send(&mesos.TaskID{})
	}
	near, far := net.Pipe() // each Read gets one Write
	conn := &Conn{Conn: far}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = s.Serve(ConnContext(r.Context(), conn), w, endpoint.JSON)
	}))
	l := pipeListener{server.Listener, make(chan net.Conn, 1)}
	l.conns <- conn
	close(l.conns)
	server.Listener = l
	server.Start()
	defer server.Close()
	defer near.Close()
	_, _ = io.WriteString(near, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	b := make([]byte, 1000)
	_, _ = near.Read(b) // the header
	if n, err := near.Read(b); string(b[:n]) != strings.Repeat("4\r\n2\n{}\r\n", 3) {
		t.Errorf("got %q and %v", b[:n], err)
	}
}
