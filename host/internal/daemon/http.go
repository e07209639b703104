package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/internal/listener"
)

// drainTime is how long a stopping daemon waits for its last messages and traces to be sent.
const drainTime = 2 * time.Second

// answerTime is how long a stopping daemon waits for open requests. It's short because any client can keep one open, and nobody is served
// meanwhile. The requests are canceled first, so they only have to send their answers.
const answerTime = 200 * time.Millisecond

// listen opens a TCP listener. what describes it in errors.
func listen(address, what string) (net.Listener, error) {
	l, err := listenShared(address)
	if err != nil {
		return nil, fmt.Errorf("listen on %s for %s: %w (is another Mezzo or Mesos running here?)", address, what, errors.Unwrap(err))
	}
	return l, nil
}

// isLoopback reports whether only this machine can reach a listener.
func isLoopback(l net.Listener) bool {
	a, ok := l.Addr().(*net.TCPAddr)
	return ok && a.IP.IsLoopback()
}

// webServer is a running HTTP server.
type webServer struct {
	server *http.Server
	cancel context.CancelCauseFunc
	failed chan error
}

// serveHTTP starts an HTTP server. If it stops unexpectedly, the error is sent to failed.
func serveHTTP(l net.Listener, api http.Handler, measured *metrics.HTTP, conf secured, log *slog.Logger) (*webServer, error) {
	secure, err := tlsconfig.ForHTTP(conf.tls, conf.auth, log)
	if err != nil {
		return nil, err
	}
	base, cancel := context.WithCancelCause(context.Background())
	limits := endpoint.DefaultLimits()
	name, _ := hostname("")
	handler := endpoint.Guard(measured.Wrap(api), limits, isLoopback(l), name)
	s := &webServer{server: endpoint.NewServer(base, handler, limits, log), cancel: cancel, failed: make(chan error, 1)}
	s.server.ConnContext, s.server.ConnState = stream.ConnContext, listener.ConnState
	if l = listener.Limit(l, cmp.Or(conf.connections, connectionsOn(l)), log); secure != nil {
		l = secure.Listener(l)
	}
	l = stream.Listener{Listener: l}
	go func() {
		if err := s.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.failed <- fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
		}
	}()
	return s, nil
}

// stop closes the listener, ends all streams, and waits up to answerTime for other requests.
func (s *webServer) stop() {
	s.cancel(errors.New("the server is shutting down"))
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	if s.server.Shutdown(ctx) != nil {
		_ = s.server.Close()
	}
}
