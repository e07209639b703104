package rest

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
)

// Caller identifies the sender of a request.
type Caller struct {
	Principal server.Principal
	Address   string
	// Scope is a prefix, such as "team web", for the object in each audit record. It can be empty.
	Scope string
	// Auditor gets the records. If it's nil, nothing is recorded.
	Auditor *audit.Auditor
}

type callerKey struct{}

// WithCaller adds the caller to a request's context.
func WithCaller(r *http.Request, c Caller) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
}

// Record writes an audit record for the caller in ctx. Call it before making the change. Format any names in e.Object with audit.ID.
func Record(ctx context.Context, e audit.Entry) {
	c, _ := ctx.Value(callerKey{}).(Caller)
	if c.Auditor == nil {
		return
	}
	if c.Scope != "" {
		e.Object = c.Scope + ": " + e.Object
	}
	e.Principal, e.Address = c.Principal, c.Address
	c.Auditor.Record(ctx, e)
}
