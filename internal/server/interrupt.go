package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// lastWords is how long a handler can still write after its request's context is canceled.
const lastWords = time.Second

// InterruptWrites makes writes fail one second after ctx ends, even if they're blocked on the client. They fail at once
// if the request was shed, or if the context's cause is one of the given errors. Call stop before the handler returns.
func InterruptWrites(ctx context.Context, control *http.ResponseController, urgent ...error) (stop func()) {
	return Interrupt(ctx, func() { _ = control.SetWriteDeadline(LastWrite(ctx, urgent...)) })
}

// Interrupt calls f when ctx ends. Call stop before the handler returns, or f could affect the connection's next request.
func Interrupt(ctx context.Context, f func()) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(done)
		f()
	})
	return func() {
		if !cancel() {
			<-done
		}
	}
}

// LastWrite returns the write deadline for a request whose context has just ended.
func LastWrite(ctx context.Context, urgent ...error) time.Time {
	if _, shed := errors.AsType[*admit.Refusal](context.Cause(ctx)); shed || slices.Contains(urgent, context.Cause(ctx)) {
		return time.Now()
	}
	return time.Now().Add(lastWords)
}
