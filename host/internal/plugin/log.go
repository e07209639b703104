package plugin

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"sort"
	"strings"
	"sync"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// A plugin may log this many lines per second and in one burst. The rest is dropped and counted, so that a plugin gone
// mad can't fill the disk or hide the lines of others.
const (
	linesPerSecond = 500
	linesAtOnce    = 5000
)

// output logs what one process prints as structured lines, and keeps the last few for error messages.
type output struct {
	logger *slog.Logger
	limit  *rate.Limiter

	mu      sync.Mutex
	panics  bool // in the trace of a Go panic; it never ends
	raised  bool // in the trace of a Python exception; it ends with the first line that isn't indented
	dropped int
	tail    []string
}

// maxTail is the number of lines in an error message, maxTailLine the length of each in bytes.
const (
	maxTail     = 5
	maxTailLine = 300
)

func newOutput(logger *slog.Logger) *output {
	return &output{logger: logger, limit: rate.NewLimiter(linesPerSecond, linesAtOnce)}
}

// stderr returns a writer for standard error. It accepts hclog's JSON and plain text.
func (o *output) stderr() *process.Lines { return process.NewLines(o.line) }

// stdout returns a writer for standard output, which plugins shouldn't use.
func (o *output) stdout() *process.Lines { return process.NewLines(o.line) }

func (o *output) line(line []byte) {
	if len(bytes.TrimSpace(line)) == 0 {
		return
	}
	level, message, attributes := o.parse(line)
	o.mu.Lock()
	if level >= slog.LevelInfo {
		o.remember(message)
	}
	if !o.limit.Allow() {
		o.dropped++
		o.mu.Unlock()
		return
	}
	dropped := o.dropped
	o.dropped = 0
	o.mu.Unlock()
	if dropped > 0 {
		o.logger.Warn("plugin logs too much; lines dropped", "lines", dropped)
	}
	o.logger.LogAttrs(context.Background(), level, message, attributes...)
}

func (o *output) remember(message string) {
	o.tail = append(o.tail, display.Excerpt(message, maxTailLine))
	if len(o.tail) > maxTail {
		o.tail = o.tail[1:]
	}
}

// lastLines returns the last lines for an error message, or "" if there are none. It indents every line, even in
// multi-line messages, because health reports leave out indented lines; see oneLine.
func (o *output) lastLines() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.tail) == 0 {
		return ""
	}
	return "; it printed:\n  " + strings.ReplaceAll(strings.Join(o.tail, "\n"), "\n", "\n  ")
}

// parse parses a line in hclog's JSON format. It returns any other line as text.
func (o *output) parse(line []byte) (slog.Level, string, []slog.Attr) {
	if line[0] == '{' {
		if level, message, attributes, ok := parseJSON(line); ok {
			return level, message, attributes
		}
	}
	text := strings.ToValidUTF8(string(line), "\uFFFD")
	o.mu.Lock()
	defer o.mu.Unlock()
	if strings.HasPrefix(text, "panic: ") || strings.HasPrefix(text, "fatal error: ") {
		o.panics = true
	}
	trace := o.panics || o.raised
	if o.raised && text[0] != ' ' {
		o.raised = false
	}
	if strings.HasPrefix(text, "Traceback (most recent call last):") {
		o.raised, trace = true, true
	}
	if trace {
		return slog.LevelError, text, nil
	}
	return slog.LevelInfo, text, nil
}

func parseJSON(line []byte) (slog.Level, string, []slog.Attr, bool) {
	var fields map[string]any
	if err := json.Unmarshal(line, &fields); err != nil {
		return 0, "", nil, false
	}
	message, ok := fields["@message"].(string)
	if !ok {
		return 0, "", nil, false
	}
	level, _ := fields["@level"].(string)
	names := make([]string, 0, len(fields))
	for name := range fields {
		if !strings.HasPrefix(name, "@") {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	attributes := make([]slog.Attr, 0, len(names))
	for _, name := range names {
		attributes = append(attributes, slog.Any(name, fields[name]))
	}
	return slogLevel(level), message, attributes, true
}

// slogLevel converts hclog's levels, and those that only loggers of other languages have.
func slogLevel(hclogLevel string) slog.Level {
	switch strings.ToLower(hclogLevel) {
	case "trace", "debug":
		return slog.LevelDebug
	case "warn", "warning":
		return slog.LevelWarn
	case "error", "critical", "fatal":
		return slog.LevelError
	default:
		return slog.LevelInfo
	}
}

// logLevel returns the lowest level that a logger is enabled for, as plugins expect it in their environment.
func logLevel(logger *slog.Logger) string {
	for _, l := range []struct {
		level slog.Level
		name  string
	}{{slog.LevelDebug, "debug"}, {slog.LevelInfo, "info"}, {slog.LevelWarn, "warn"}} {
		if logger.Enabled(context.Background(), l.level) {
			return l.name
		}
	}
	return "error"
}
