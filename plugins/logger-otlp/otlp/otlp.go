// Package otlp is a logger that sends each line of a task's output as a log record.
//
// It has no queue. Write returns when the receiver has accepted the lines, and otherwise the agent calls it again, so the sandbox is the
// buffer. OpenTelemetry's batch processor would drop lines instead.
//
// The package imports the SDK, OpenTelemetry, and the packages remote and team.
package otlp

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	sdklog "go.opentelemetry.io/otel/sdk/log"
	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// Logger sends output to one receiver.
type Logger struct {
	exporter sdklog.Exporter
	folder   string // has the position of each stream
	log      *slog.Logger
	warning  rate.Sometimes
}

// New checks the configuration. It succeeds while the receiver is down.
func New(ctx context.Context, h sdk.Host, c Config) (*Logger, error) {
	exporter, err := c.newExporter(ctx)
	if err != nil {
		return nil, err
	}
	return &Logger{exporter: exporter, folder: h.DataDir, log: h.Logger, warning: rate.Sometimes{Interval: time.Minute}}, nil
}

// Write sends the lines that are complete now, and keeps the beginning of the next one.
func (l *Logger) Write(ctx context.Context, r logger.WriteRequest) error {
	file := l.file(r.Container, r.Stream)
	at, err := loadPosition(file)
	if err != nil {
		return err
	}
	for data := at.unseen(r.Offset, r.Data); len(data) > 0; {
		var lines []string
		lines, data = at.advance(data)
		if err := at.saveAfter(file, func() error { return l.send(ctx, r.Container, r.Stream, lines) }); err != nil {
			return err
		}
	}
	return nil
}

// Close sends the last line of each stream, if it has no line break.
func (l *Logger) Close(ctx context.Context, r logger.CloseRequest) error {
	for _, stream := range []string{logger.Stdout, logger.Stderr} {
		file := l.file(r.Container, stream)
		at, err := loadPosition(file)
		if err == nil && len(at.Unsent) > 0 {
			err = l.send(ctx, r.Container, stream, []string{string(at.Unsent)})
		}
		if err != nil {
			return err
		}
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (l *Logger) file(c logger.Container, stream string) string {
	return filepath.Join(l.folder, c.ID+"."+stream)
}

func (l *Logger) send(ctx context.Context, c logger.Container, stream string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	err := l.exporter.Export(ctx, records(ctx, c, stream, lines))
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "OTLP partial success"): // the exporter keeps the error's type to itself
		// The protocol forbids another try, because the receiver has kept the other lines.
		l.warning.Do(func() { l.log.Warn("the receiver has refused some lines", "task", c.Task, "error", err) })
		return nil
	default:
		return sdk.Errorf(sdk.Unavailable, "send output: %w", err)
	}
}
