// Package rest has the parts of a JSON API that don't depend on its routes: errors with a status, checks of a request's body, replies, the
// caller of a request, and forwarding to a leader. The job scheduler uses it. Masters and agents answer in Mesos's formats instead.
//
// It imports other packages of internal/server, and nothing of the host or of a framework.
package rest

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Error is an error with an HTTP status.
type Error = server.Error

// NewError returns an Error.
func NewError(status int, text string) error { return server.NewError(status, text) }

// Limit enforces the default request limits, using this API's error format. For the second argument, see server.AllowHalfClose.
func Limit(next http.Handler, plain func(*http.Request) bool) http.Handler {
	limits := server.DefaultLimits()
	limits.Body = math.MaxInt64 // ReadBody enforces its own limit, which is below the default
	limits.ManyFields = fmt.Sprintf("a request's header can have %d fields", server.MaxFields)
	limits.ManyParams = fmt.Sprintf("a request's query can have %d parameters", server.MaxParams)
	next = server.Limit(next, limits, http.Error)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(r.Context()) // copy r: net/http checks the original's Body to see if a rejected request's body was sent
		next.ServeHTTP(w, server.AllowHalfClose(r, plain))
	})
}

// While returns a context that ends when a periodic check fails. The check's error is the context's cause.
func While(ctx context.Context, interval time.Duration, check func(context.Context) error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for backoff.Sleep(ctx, interval) == nil {
			if err := check(ctx); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
