// Package otlp is a logger that sends each line of a task's output as a log record.
//
// It has no queue. Write succeeds only once the receiver has accepted the lines. After an error, the agent retries, so
// the sandbox acts as the buffer. OpenTelemetry's batch processor would drop lines instead.
//
// The package imports the SDK, OpenTelemetry, and the packages remote and team.
package otlp

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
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
	folder   string // holds each stream's position
	log      *slog.Logger
	warning  rate.Sometimes

	omitInstanceID bool
}

// New checks the configuration and returns a logger. It succeeds even if the receiver is down.
func New(ctx context.Context, h sdk.Host, c Config) (*Logger, error) {
	exporter, err := c.newExporter(ctx)
	if err != nil {
		return nil, err
	}
	return &Logger{
		exporter: exporter, folder: h.DataDir, log: h.Logger, warning: rate.Sometimes{Interval: time.Minute}, omitInstanceID: c.OmitInstanceID,
	}, nil
}

// Write sends the complete lines, and saves a trailing partial line for the next call.
func (l *Logger) Write(ctx context.Context, r logger.WriteRequest) error {
	file := l.file(r.Container, r.Stream)
	at, err := loadPosition(file)
	if err != nil {
		return err
	}
	limit := maxLines
	for data := at.unseen(r.Offset, r.Data); len(data) > 0; {
		next := at
		lines, rest := next.advance(data, limit)
		b := batch{r.Container, r.Stream, lines, at.nextTime(), r.Times}
		switch err := next.saveAfter(file, func() error { return l.send(ctx, b) }); {
		case errors.Is(err, errTooLarge):
			limit = len(lines) / 2
		case err != nil:
			at.saveTried(file, b.time)
			return err
		default:
			at, data = next, rest
		}
	}
	return nil
}

// Close sends each stream's last line, if Write held that line back because it had no line break.
func (l *Logger) Close(ctx context.Context, r logger.CloseRequest) error {
	for _, stream := range []string{logger.Stdout, logger.Stderr} {
		file := l.file(r.Container, stream)
		at, err := loadPosition(file)
		if err != nil {
			return err
		}
		if len(at.Unsent) > 0 {
			b := batch{r.Container, stream, []line{{text: string(at.Unsent)}}, at.nextTime(), nil}
			if err := l.send(ctx, b); err != nil {
				at.saveTried(file, b.time)
				return err
			}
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

// errTooLarge means that the receiver may accept the lines in smaller requests.
var errTooLarge = errors.New("the request is too large")

// send exports a batch. It returns nil if the receiver accepted the lines, or rejected them because of their content.
//
// A status such as 401, 404 or 500 isn't the lines' fault, so send returns an error and the agent retries. OTLP forbids
// such retries, but without them, an expired token would lose all output until somebody noticed.
func (l *Logger) send(ctx context.Context, b batch) error {
	if len(b.lines) == 0 {
		return nil
	}
	var status int
	err := l.exporter.Export(withStatus(ctx, &status), l.records(ctx, b))
	switch {
	case err == nil:
		return nil
	case status == http.StatusRequestEntityTooLarge && len(b.lines) > 1:
		return errTooLarge
	case status == http.StatusBadRequest, status == http.StatusRequestEntityTooLarge, status == http.StatusUnprocessableEntity,
		strings.Contains(err.Error(), "OTLP partial success"): // the exporter doesn't export the error's type
		// Don't retry: the receiver would refuse the same lines again, and it may already have stored the rest of the batch.
		l.warning.Do(func() { l.log.Warn("the receiver has refused some lines", "task", b.container.Task, "error", err) })
		return nil
	default:
		return sdk.Errorf(sdk.Unavailable, "send output: %w", err)
	}
}
