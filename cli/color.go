package cli

import (
	"io"
	"os"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/moby/term"
)

// screen returns the file descriptor of a writer, and whether it's a terminal that understands escape sequences.
func screen(w io.Writer) (fd uintptr, ok bool) {
	if s, wrapped := w.(stopIfUnread); wrapped {
		w = s.to
	}
	if p, wrapped := w.(afterProgress); wrapped {
		w = p.Writer
	}
	fd, ok = term.GetFdInfo(w)
	return fd, ok && os.Getenv("TERM") != "dumb"
}

// palette adds colors to texts if it is true.
type palette bool

// paletteOf returns the palette for a writer. See https://no-color.org.
func paletteOf(w io.Writer) palette {
	_, ok := screen(w)
	return palette(ok && os.Getenv("NO_COLOR") == "")
}

func (p palette) paint(c text.Color, s string) string {
	if !p {
		return s
	}
	return c.EscapeSeq() + s + text.Reset.EscapeSeq()
}

// state colors the state of a task, a framework, an agent or a plugin by how good it is.
func (p palette) state(s string) string {
	switch s {
	case "RUNNING", "RUNNING (healthy)", "ADDED", "active", "ready", "yes":
		return p.paint(text.FgGreen, s)
	case "STAGING", "STARTING", "KILLING", "starting", "stopping", "inactive", "recovered", "draining", "drained", "deactivated", "down":
		return p.paint(text.FgYellow, s)
	case "FAILED", "ERROR", "LOST", "DROPPED", "GONE", "GONE_BY_OPERATOR", "UNREACHABLE", "RUNNING (unhealthy)",
		"disconnected", "refusing", "failed", "backing_off", "no":
		return p.paint(text.FgRed, s)
	}
	return s
}
