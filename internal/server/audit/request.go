package audit

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

// Request tracks a request, so that a refusal gets exactly one record, whether or not the handler writes one.
type Request struct {
	settled atomic.Bool
	// Only the handler's goroutine uses these.
	action, object, refusal string
}

type requestKey struct{}

// Follow returns the context for a request's handler. Call Conclude when the handler has returned.
func Follow(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, &Request{})
}

// followed returns the Request of a context. Without Follow, it returns a throwaway Request.
func followed(ctx context.Context) *Request {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r
	}
	return &Request{}
}

// NameAction says which call a request is, in case it's refused.
func NameAction(ctx context.Context, action string) { followed(ctx).action = action }

// NameObject says what a request is about, in case it's refused.
func NameObject(ctx context.Context, object string) { followed(ctx).object = object }

// Refuse marks a request as refused although its status isn't 403. A handler may use another status to hide that an object exists.
func Refuse(ctx context.Context, reason string) { followed(ctx).refusal = reason }

// Dismiss marks a request as needing no further audit record, whatever its response is.
func Dismiss(ctx context.Context) { followed(ctx).settled.Store(true) }

// Conclude records a request that was refused and has no record yet. Pass the response's text as forbidden if the status is 403.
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

// WithReporter returns a context in which Record also calls report.
func WithReporter(ctx context.Context, report Reporter) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}
