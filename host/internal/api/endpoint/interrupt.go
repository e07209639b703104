package endpoint

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/admit"
)

// InterruptWrites makes writes fail a second after ctx has ended, even if the client doesn't read. If the cause is listed in urgent, or
// the request was shed, they fail at once. Call stop before the handler returns.
func InterruptWrites(ctx context.Context, control *http.ResponseController, urgent ...error) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(done)
		deadline := time.Now()
		if _, shed := errors.AsType[*admit.Refusal](context.Cause(ctx)); !shed && !slices.Contains(urgent, context.Cause(ctx)) {
			deadline = deadline.Add(time.Second)
		}
		_ = control.SetWriteDeadline(deadline)
	})
	return func() {
		if !cancel() {
			<-done
		}
	}
}
