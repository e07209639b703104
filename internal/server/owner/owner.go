// Package owner keeps the other accounts of a machine away from the loopback listeners of `mezzo local`, which has no logins. It asks
// the kernel who is at the other end of each connection, and admits root, the person who started the process, and the cluster's tasks.
// It does nothing on other systems than Linux. It imports only the standard library, x/time and internal/sys.
package owner

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Enforced reports whether this system can tell who owns a connection.
const Enforced = runtime.GOOS == "linux"

const refusal = "This cluster has no logins, so it serves only root, the person who started it, and its tasks: "

// guard checks the connections of one listener.
type guard struct {
	log      *slog.Logger
	warnings rate.Sometimes
}

// newGuard returns nil if the listener's clients can't be identified. A listener that isn't on loopback is meant for other machines.
func newGuard(l net.Listener, log *slog.Logger) *guard {
	if a, ok := l.Addr().(*net.TCPAddr); !ok || !a.IP.IsLoopback() || !Enforced {
		return nil
	}
	return &guard{log: log, warnings: rate.Sometimes{Interval: time.Minute}}
}

func (g *guard) check(c net.Conn) error {
	err := checkPeer(c)
	if err != nil {
		g.warnings.Do(func() { g.log.Warn("refused a connection", "address", c.LocalAddr().String(), "reason", err) })
	}
	return err
}

type checkKey struct{}

// Protect makes s answer other accounts with status 403. Call it after setting the server's Handler and ConnContext, and before it
// serves l. Any wrapper around the connections must have a NetConn method, as tls.Conn does.
func Protect(s *http.Server, l net.Listener, log *slog.Logger) {
	g, next, connContext := newGuard(l, log), s.Handler, s.ConnContext
	if g == nil {
		return
	}
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		// Wait for the first request, because a check here would hold up the other clients.
		return context.WithValue(connContext(ctx, c), checkKey{}, sync.OnceValue(func() error { return g.check(c) }))
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := r.Context().Value(checkKey{}).(func() error)(); err != nil { //nolint:forcetypeassert // set above
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second)) // the server reads the rest of the body
			w.Header().Set("Connection", "close")
			http.Error(w, refusal+err.Error(), http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Listener returns a listener that closes the connections of other accounts. It's for protocols other than HTTP.
func Listener(l net.Listener, log *slog.Logger) net.Listener {
	if g := newGuard(l, log); g != nil {
		return guardedListener{l, g}
	}
	return l
}

type guardedListener struct {
	net.Listener

	guard *guard
}

// Accept implements net.Listener.
func (l guardedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.guard.check(c) == nil {
			return c, err
		}
		_ = c.Close()
	}
}
