package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/owner"
)

// answerTime is how long a stopping daemon waits for open requests. It's short because any client can keep a request open, and
// the daemon serves nobody while it waits. The requests are canceled first, so their handlers only have to send a response.
const answerTime = 200 * time.Millisecond

func isLoopback(l net.Listener) bool {
	a, ok := l.Addr().(*net.TCPAddr)
	return ok && a.IP.IsLoopback()
}

// Server is a running HTTP server.
type Server struct {
	server *http.Server
	cancel context.CancelCauseFunc
	// Failed gets the error if the server stops unexpectedly.
	Failed chan error
}

// Audience says whom a server on loopback serves.
type Audience int

const (
	// Machine is every account of the machine. Requests may name the machine's host name.
	Machine Audience = iota
	// Owner is whom package owner admits. Requests may not name the host name, because others may control what it resolves to.
	Owner
)

// Serve starts an HTTP server with a limit on its connections. To serve without TLS, pass nil for secure.
func Serve(l net.Listener, api http.Handler, secure *listener.TLS, connections int, audience Audience, log *slog.Logger) *Server {
	base, cancel := context.WithCancelCause(context.Background())
	limits := endpoint.DefaultLimits()
	var hosts []string
	if name, _ := os.Hostname(); audience == Machine {
		hosts = []string{name}
	}
	handler := endpoint.Guard(api, limits, isLoopback(l), hosts...)
	s := &Server{server: server.New(base, handler, limits, log), cancel: cancel, Failed: make(chan error, 1)}
	s.server.ConnContext, s.server.ConnState = stream.ConnContext, listener.ConnState
	if audience == Owner {
		owner.Protect(s.server, l, log)
	}
	if l = listener.Limit(l, connections, log); secure != nil {
		l = secure.Listener(l)
	}
	l = stream.Listener{Listener: l}
	go func() {
		if err := s.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.Failed <- fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
		}
	}()
	return s
}

// Stop closes the listener, ends all streams, and waits up to answerTime for other requests.
func (s *Server) Stop() {
	s.cancel(errors.New("the server is shutting down"))
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	if s.server.Shutdown(ctx) != nil {
		_ = s.server.Close()
	}
}
