package stream

import (
	"context"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

// maxStall is how long a client may take to read pieceSize bytes.
const maxStall = 5 * time.Minute

// Watch wraps w so that writes fail if the client stops reading or ctx ends. Call stop before the handler returns.
func Watch(ctx context.Context, w http.ResponseWriter) (_ http.ResponseWriter, stop func()) {
	control := http.NewResponseController(w)
	leave := server.InterruptWrites(ctx, control)
	return &watched{w, ctx, control}, func() {
		if leave(); ctx.Err() == nil {
			_ = control.SetWriteDeadline(time.Time{}) // clear the deadline, because the connection may serve other requests
		}
	}
}

type watched struct {
	http.ResponseWriter
	ctx     context.Context //nolint:containedctx // it's the request's
	control *http.ResponseController
}

// Write implements io.Writer.
func (w *watched) Write(p []byte) (int, error) {
	// SetWriteDeadline's error is ignored, because Write reports a broken connection anyway.
	_ = w.control.SetWriteDeadline(time.Now().Add(maxStall * time.Duration(1+len(p)/pieceSize)))
	if err := context.Cause(w.ctx); err != nil {
		_ = w.control.SetWriteDeadline(time.Now()) // the call above may have overwritten the deadline from InterruptWrites
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *watched) Unwrap() http.ResponseWriter { return w.ResponseWriter }
