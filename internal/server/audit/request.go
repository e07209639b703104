package audit

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

// Request tracks an HTTP request so that a refusal gets exactly one audit record. Conclude writes the record if the handler hasn't.
type Request struct {
	settled atomic.Bool
	// Only the handler's goroutine uses these fields.
	action, object, refusal string
}

type requestKey struct{}

// Follow starts tracking a request, and returns the context for its handler. Call Conclude after the handler returns.
// If ctx is that of a dismissed request, the new request is dismissed too.
func Follow(ctx context.Context) context.Context {
	r := &Request{}
	r.settled.Store(followed(ctx).settled.Load())
	return context.WithValue(ctx, requestKey{}, r)
}

// followed returns the Request that Follow put in ctx, or a throwaway Request if there is none.
func followed(ctx context.Context) *Request {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r
	}
	return &Request{}
}

// NameAction sets the Action of the record that Conclude writes if the request is refused.
func NameAction(ctx context.Context, action string) { followed(ctx).action = action }

// NameObject sets the Object of the record that Conclude writes if the request is refused.
func NameObject(ctx context.Context, object string) { followed(ctx).object = object }

// Refuse marks a request as refused. Call it for a refusal whose status isn't 403, such as a 404 that hides an object's existence.
func Refuse(ctx context.Context, reason string) { followed(ctx).refusal = reason }

// Dismiss marks a request as needing no further audit record, whatever its response is.
func Dismiss(ctx context.Context) { followed(ctx).settled.Store(true) }

// Conclude records a refused request, unless it already has a record. For a 403 response, pass its text as the last argument.
func (a *Auditor) Conclude(ctx context.Context, r *http.Request, who server.Principal, forbidden string) {
	known := followed(ctx)
	if reason := cmp.Or(forbidden, known.refusal); reason != "" && !known.settled.Load() {
		e := OfRequest(r)
		e.Principal, e.Action, e.Object, e.Denied = who, cmp.Or(known.action, e.Action), cmp.Or(known.object, e.Object), reason
		a.Record(ctx, e)
	}
}

// OfRequest returns an entry that describes a request by its method and path. It omits the query, which could contain a secret.
func OfRequest(r *http.Request) Entry {
	return Entry{Address: r.RemoteAddr, Action: "REQUEST", Object: ID(r.Method) + " " + ID(short(r.URL.Path))}
}

// Reporter receives the audit record of a request that another daemon has proxied.
type Reporter func(context.Context, Record)

type reporterKey struct{}

// WithReporter returns a context that makes Auditor.Record also pass each record to the report function.
func WithReporter(ctx context.Context, report Reporter) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}
