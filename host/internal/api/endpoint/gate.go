package endpoint

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// shortBody is the length up to which a body is quick to decode, whatever it contains.
const shortBody = 8 << 10

// In returns a Route.Class that puts all requests in one class.
func In(c admit.Class) func(*http.Request) admit.Class {
	return func(*http.Request) admit.Class { return c }
}

// ByType is the Route.Class of calls whose class depends on their type. The handler must call Enter once it has decoded the call. Until
// then, a short call counts as an acknowledgement, so that it doesn't wait behind the principal's changes.
func ByType(r *http.Request) admit.Class {
	if r.ContentLength <= shortBody && r.ContentLength >= 0 || isRecords(r) {
		return admit.Agents
	}
	return admit.Changes
}

// Enter moves a request to a class, unless it has its seats there. It returns an error only if the request's context has ended.
func Enter(ctx context.Context, c admit.Class) error {
	t := admit.From(ctx)
	if now, seated := t.Seated(); seated && now == c {
		return nil
	}
	return t.Resume(c)
}

// class returns the class of a request whose caller has signed in.
func (route *Route) class(r *http.Request) admit.Class {
	switch {
	case route.Class != nil:
		return route.Class(r)
	case len(route.Methods) == 0, r.Method == http.MethodGet, r.Method == http.MethodHead:
		return admit.Reads
	}
	return admit.Changes
}

// address returns the name of a stranger. A machine with IPv6 has a whole /64 network.
func address(r *http.Request) string {
	if port := strings.LastIndexByte(r.RemoteAddr, ':'); port > 0 && r.RemoteAddr[0] != '[' {
		return r.RemoteAddr[:port]
	}
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	ip := from.Addr().Unmap()
	if ip.Is6() {
		network, _ := ip.Prefix(64) // it has more bits
		ip = network.Addr()
	}
	return ip.String()
}

func isRecords(r *http.Request) bool { return r.Header.Get("Content-Type") == TypeRecordIO }

// bodyCost returns how many bytes the gate books for a request's body. Whoever reads records books them.
func bodyCost(r *http.Request) int64 {
	switch {
	case r.ContentLength == 0, isRecords(r):
		return 0
	case r.ContentLength < 0:
		return maxBody
	}
	return r.ContentLength
}

// findLength reads the start of a body that has no length, and sets the length if that's all. Some clients never send one.
func findLength(r *http.Request) error {
	if r.ContentLength >= 0 || isRecords(r) {
		return nil
	}
	start, err := io.ReadAll(io.LimitReader(r.Body, shortBody))
	rest := io.MultiReader(bytes.NewReader(start), r.Body)
	if len(start) < shortBody {
		r.ContentLength, rest = int64(len(start)), bytes.NewReader(start)
	}
	r.Body = replacedBody{rest, r.Body}
	return readError(err)
}

type replacedBody struct {
	io.Reader
	io.Closer
}

// strangerBody gives up a stranger's seat when it's read. Otherwise, a few bodies that never arrive would keep everybody from signing in.
type strangerBody struct {
	io.ReadCloser
	ticket *admit.Ticket
}

// Read implements io.Reader.
func (b strangerBody) Read(p []byte) (int, error) {
	b.ticket.Pause()
	return b.ReadCloser.Read(p)
}

// refusalOr returns the gate's refusal if a request was shed, because that's what caused err. Otherwise, it returns err.
func refusalOr(ctx context.Context, err error) error {
	if err != nil {
		if refusal, ok := errors.AsType[*admit.Refusal](context.Cause(ctx)); ok {
			return refusal
		}
	}
	return err
}

// buffered is how many bytes of a response net/http takes without waiting for the client.
const buffered = 2 << 10

// gatedWriter is the response to an admitted request. The request has no seats while it waits for its client. A read then waits for a
// seat to create its next piece; other requests have done their work. Writes fail once the request's context has ended.
type gatedWriter struct {
	http.ResponseWriter
	ticket  *admit.Ticket
	written int
	stop    func() // from InterruptWrites; nil until a write could block
}

// Write implements io.Writer.
func (w *gatedWriter) Write(p []byte) (n int, err error) {
	if w.written += len(p); w.written <= buffered {
		return w.ResponseWriter.Write(p)
	}
	reading := w.pause()
	if n, err = w.ResponseWriter.Write(p); err == nil && reading {
		err = w.ticket.Resume(admit.Reads)
	}
	return n, err
}

// FlushError is for http.ResponseController.
func (w *gatedWriter) FlushError() error {
	reading := w.pause()
	if err := http.NewResponseController(w.ResponseWriter).Flush(); err != nil || !reading {
		return err
	}
	return w.ticket.Resume(admit.Reads)
}

// Unwrap is for http.ResponseController.
func (w *gatedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// pause prepares for a write that can block. It reports whether the request had a seat among the reads.
func (w *gatedWriter) pause() (reading bool) {
	if w.stop == nil {
		w.stop = InterruptWrites(w.ticket.Context(), http.NewResponseController(w.ResponseWriter))
	}
	class, seated := w.ticket.Seated()
	if seated {
		w.ticket.Pause()
	}
	return seated && class == admit.Reads
}

// done ends the request.
func (w *gatedWriter) done() {
	if w.stop != nil {
		w.stop()
	}
	w.ticket.Done()
}
