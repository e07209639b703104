package telemetry

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/mezzo-cluster/mezzo/internal/server/journal"
)

// LogConfig is the log block of a configuration.
type LogConfig struct {
	// Level is the lowest level that is logged.
	Level string
	// Format is the format of each line.
	Format string
	// File is a file that gets the log, besides standard error. Give each daemon its own.
	File string
	// MaxSize is the size at which the file is rotated, in whole MiB.
	MaxSize int64
	// MaxFiles is how many rotated files are kept.
	MaxFiles int
	// Quiet writes to standard error only what can't be written to `file`.
	Quiet bool
	// ExternalFile is where another program keeps the log. The API shows it instead of `file`.
	ExternalFile string
	// Requests logs every HTTP request, at the level "info".
	Requests bool
}

// OutputVariable names the file in which a daemon's parent keeps the daemon's standard error.
const OutputVariable = "MEZZO_OUTPUT_FILE"

// Log is a daemon's log.
type Log struct {
	*slog.Logger
	Level Level
	// File is the file that clients can read, or empty.
	File string

	out output
}

// OpenLog opens a log. The configuration must be valid.
func OpenLog(stderr io.Writer, c LogConfig) (*Log, error) {
	l := &Log{File: cmp.Or(c.ExternalFile, c.File, os.Getenv(OutputVariable)), out: output{quiet: c.Quiet}}
	_ = l.Level.configured.UnmarshalText([]byte(c.Level)) // if it is empty, the level stays at info
	l.Level.requests = c.Requests
	if c.File != "" {
		l.out.file = &lumberjack.Logger{Filename: c.File, MaxSize: int(c.MaxSize >> 20), MaxBackups: c.MaxFiles}
		if _, err := l.out.file.Write(nil); err != nil {
			return nil, fmt.Errorf("open the log file %s: %w", c.File, err)
		}
	}
	o := &slog.HandlerOptions{Level: &l.Level, ReplaceAttr: shorten}
	newLogger := func(w io.Writer) *slog.Logger {
		if c.Format == "json" {
			return slog.New(slog.NewJSONHandler(w, o))
		}
		return slog.New(slog.NewTextHandler(w, o))
	}
	l.out.stderr = journal.WithoutWaiting(stderr, newLogger)
	l.Logger = newLogger(l.out)
	return l, nil
}

// Close closes the file. If the daemon ends with an error, the file gets it first; the caller prints it anyway.
func (l *Log) Close(err error) {
	if l.out.file == nil {
		return
	}
	if err != nil {
		l.Error("daemon failed", "error", err)
	}
	_ = l.out.file.Close() // nothing is buffered
}

// output is where lines go. file may be nil.
type output struct {
	stderr io.Writer
	file   *lumberjack.Logger
	quiet  bool
}

// Write writes a line.
func (o output) Write(line []byte) (int, error) {
	if o.file != nil {
		if n, err := o.file.Write(line); err == nil && o.quiet {
			return n, nil
		}
	}
	return o.stderr.Write(line)
}

// longestText is the maximum length of a text in a log line, in bytes. Many texts come from clients.
const longestText = 2000

// shorten cuts off long texts and errors.
func shorten(_ []string, a slog.Attr) slog.Attr {
	text := ""
	switch a.Value.Kind() {
	case slog.KindString:
		text = a.Value.String()
	case slog.KindAny:
		if err, ok := a.Value.Any().(error); ok {
			text = err.Error()
		}
	}
	if len(text) > longestText {
		a.Value = slog.StringValue(fmt.Sprintf("%s… (%d bytes)", strings.ToValidUTF8(text[:longestText], ""), len(text)))
	}
	return a
}
