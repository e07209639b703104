package balancer

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/httpconn"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// maxWaiting is how many new connections can wait for their turn.
const maxWaiting = 4000

// These are in bytes.
const (
	// busyMemory is the budget for requests in progress, and spareMemory is for all other connections. Uploads and tunnels have a second
	// buffer for copying, so a request can take 50% more memory than it's charged for.
	busyMemory, spareMemory = 80 << 20, 40 << 20
	maxHeader               = 64 << 10
	// MemoryLimit is for debug.SetMemoryLimit. The budgets keep the memory in use below it. Without it, garbage could double the
	// proxy's memory.
	MemoryLimit = 160 << 20
)

type connKey struct{}

// Serve serves h until ctx ends. New connections, requests and transfers take turns by source.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	beforeRequest, duringTransfer := strangers.YieldBySource(1), strangers.YieldBySource(1) // a source's requests don't wait for its transfers
	busy := &requests{free: busyMemory, sources: strangers.Usage{}}
	server := &http.Server{
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: maxHeader, ConnState: turn.AfterRequest,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ErrorLog:    debugLog(),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, _ := r.Context().Value(connKey{}).(net.Conn)
			counted := busy.enter(conn, sizeOf(r))
			if counted == nil {
				w.Header().Set("Connection", "close") // otherwise, the server would wait for the body first
				http.Error(w, "too many requests are in progress", http.StatusServiceUnavailable)
				return
			}
			defer counted.leave()
			defer strangers.TrustRequest(r.Context())()
			beforeRequest(r.Context(), conn)
			h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), accountKey{}, counted)))
			if counted.mustFlush {
				_ = http.NewResponseController(w).Flush() // fails only if the client is gone
			}
		}),
	}
	httpconn.Configure(server)
	defer context.AfterFunc(ctx, func() { server.Close() })()
	l = strangers.CloseAbandoned(strangers.Queue(l, func() int { return maxWaiting }))
	l = turn.Listener{Listener: l, Reading: duringTransfer, Writing: duringTransfer}
	if err := server.Serve(httpconn.Listener{Listener: httpconn.Spare(l, spareMemory, false)}); ctx.Err() == nil {
		return err
	}
	return nil
}
