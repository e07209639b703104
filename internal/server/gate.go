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

// Run serves a request that the gate has admitted, and ends its ticket. The handler writes to a Writer, and finds the ticket with admit.From.
func Run(w http.ResponseWriter, r *http.Request, ticket *admit.Ticket, next Handler) error {
	gated := &Writer{ResponseWriter: w, ticket: ticket}
	defer gated.done()
	r = r.WithContext(ticket.Context())
	if class, _ := ticket.Seated(); class == admit.Strangers {
		r.Body = strangerBody{r.Body, ticket}
	}
	return RefusalOr(ticket.Context(), next(gated, r))
}

// Address returns the principal name that the gate uses for an unauthenticated client: its IP address, or its /64 for
// IPv6, where one machine has a whole network.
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

// strangerBody frees a stranger's seat before reading the body. Otherwise, a few bodies that never arrive would block all sign-ins.
type strangerBody struct {
	io.ReadCloser
	ticket *admit.Ticket
}

// Read implements io.Reader.
func (b strangerBody) Read(p []byte) (int, error) {
	b.ticket.Pause()
	return b.ReadCloser.Read(p)
}

// RefusalOr returns the gate's refusal if a request was shed, because that's what caused err. Otherwise, it returns err.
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

// AllowHalfClose lets a request continue after its client has half-closed the connection, as nc does. Normally,
// net/http treats that as a disconnect. If plain reports that a GET isn't a stream, the GET runs to completion: its
// writes fail if the client is really gone. A POST may turn out to be a stream, which must notice a disconnect sooner,
// so a POST only gets HalfCloseGrace. Requests on keep-alive connections are still canceled at once.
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
