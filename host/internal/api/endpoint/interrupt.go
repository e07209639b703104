package endpoint

import (
	"context"
	"net/http"
	"slices"
	"time"
)

// InterruptWrites makes writes fail a second after ctx has ended, even if the client doesn't read. If the cause is listed in urgent, they
// fail at once. Call stop before the handler returns.
func InterruptWrites(ctx context.Context, control *http.ResponseController, urgent ...error) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(done)
		deadline := time.Now()
		if !slices.Contains(urgent, context.Cause(ctx)) {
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
