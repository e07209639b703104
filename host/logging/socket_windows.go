package logging

import (
	"io"
	"log/slog"
)

// withoutWaiting returns w: Windows has no journald.
func withoutWaiting(w io.Writer, _ func(io.Writer) *slog.Logger) io.Writer { return w }
