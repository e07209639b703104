package balancer

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// maxWaiting is how many new connections can wait for their turn.
const maxWaiting = 4000

// idle is the budget for connections without a request in progress. A header of short fields takes many times its length once it's parsed.
var idle = strangers.Budget{Each: 32 << 10, PerByte: 16, Total: 128 << 20}

// Serve serves h until ctx ends. Clients take turns by source, as at the scheduler's ports. Requests in progress aren't limited, because only
// the job knows how many it can take.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	server := &http.Server{
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, ConnContext: strangers.ConnContext, ConnState: turn.AfterRequest,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer strangers.TrustRequest(r.Context())()
			h.ServeHTTP(w, r)
		}),
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	l = turn.Listener{Listener: strangers.CloseAbandoned(strangers.ProxyQueue(l, func() int { return maxWaiting }))}
	if err := server.Serve(strangers.Limit(l, idle)); ctx.Err() == nil {
		return err
	}
	return nil
}
