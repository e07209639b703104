package endpoint

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// lastWords is how long a handler can still write after its request has ended.
const lastWords = time.Second

// InterruptWrites makes writes fail a second after ctx has ended, even if the client doesn't read. If the cause is listed in urgent, or
// the request was shed, they fail at once. Call stop before the handler returns.
func InterruptWrites(ctx context.Context, control *http.ResponseController, urgent ...error) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(done)
		_ = control.SetWriteDeadline(lastWrite(ctx, urgent...))
	})
	return func() {
		if !cancel() {
			<-done
		}
	}
}

// lastWrite returns the deadline for a request that has just ended.
func lastWrite(ctx context.Context, urgent ...error) time.Time {
	if _, shed := errors.AsType[*admit.Refusal](context.Cause(ctx)); shed || slices.Contains(urgent, context.Cause(ctx)) {
		return time.Now()
	}
	return time.Now().Add(lastWords)
}
