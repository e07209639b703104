package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Handler answers a request. If it returns an error, it must not have written anything.
type Handler = func(http.ResponseWriter, *http.Request) error

// Run serves an admitted request, and then calls Done on its ticket. The handler gets a *Writer, and can find the ticket with admit.From.
func Run(w http.ResponseWriter, r *http.Request, ticket *admit.Ticket, next Handler) error {
	gated := &Writer{ResponseWriter: w, ticket: ticket}
	defer gated.done()
	r = r.WithContext(ticket.Context())
	if class, _ := ticket.Seated(); class == admit.Strangers {
		r.Body = strangerBody{r.Body, ticket}
	}
	return RefusalOr(ticket.Context(), next(gated, r))
}

// Address returns an unauthenticated client's IP address, which the gate uses as its principal name. For IPv6, it
// returns the /64 prefix, because one machine can own that whole network.
func Address(remote string) string {
	if port := strings.LastIndexByte(remote, ':'); port > 0 && remote[0] != '[' {
		return remote[:port]
	}
	from, err := netip.ParseAddrPort(remote)
	if err != nil {
		return remote
	}
	ip := from.Addr().Unmap()
	if ip.Is6() {
		network, _ := ip.Prefix(64) // can't fail for IPv6
		ip = network.Addr()
	}
	return ip.String()
}

// strangerBody frees an unauthenticated request's concurrency slot before a read. Otherwise, a few stalled bodies would block all sign-ins.
type strangerBody struct {
	io.ReadCloser
	ticket *admit.Ticket
}

// Read implements io.Reader.
func (b strangerBody) Read(p []byte) (int, error) {
	b.ticket.Pause()
	return b.ReadCloser.Read(p)
}

// RefusalOr returns err, unless the gate shed the request. In that case it returns the gate's refusal, which is the real cause of err.
func RefusalOr(ctx context.Context, err error) error {
	if err != nil {
		if refusal, ok := errors.AsType[*admit.Refusal](context.Cause(ctx)); ok {
			return refusal
		}
	}
	return err
}

// HalfCloseGrace is how long a POST may run, counting from its start, if the client has half-closed the connection.
const HalfCloseGrace = time.Second

// AllowHalfClose stops net/http from canceling a request when the client half-closes the connection, as nc does. Streams
// must still notice a disconnect, so a GET is protected only if plain(r) reports that it isn't a stream. Any POST might be a
// stream, so a POST is protected only until HalfCloseGrace has passed. Requests on keep-alive connections aren't protected.
func AllowHalfClose(r *http.Request, plain func(*http.Request) bool) *http.Request {
	if !r.Close {
		return r
	}
	connected := r.Context()
	switch {
	case r.Method == http.MethodGet && plain(r):
		return r.WithContext(context.WithoutCancel(connected))
	case r.Method == http.MethodPost:
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(connected))
		time.AfterFunc(HalfCloseGrace, func() {
			context.AfterFunc(connected, func() { cancel(context.Cause(connected)) })
		})
		return r.WithContext(ctx)
	}
	return r
}
