package journal

import (
	"io"
	"log/slog"
)

// WithoutWaiting returns w: Windows has no journald.
func WithoutWaiting(w io.Writer, _ func(io.Writer) *slog.Logger) io.Writer { return w }
