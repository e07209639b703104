package otlp

import (
	"cmp"
	"context"
	"sort"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/log"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	"go.opentelemetry.io/otel/sdk/resource"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

type batch struct {
	container logger.Container
	stream    string
	lines     []line
	time      time.Time // when the lines were first sent
	printed   []logger.Time
}

type line struct {
	text   string
	offset int64 // in the stream
}

// timeOf returns a line's timestamp. Log stores sort by time, and some drop identical lines with the same time, so each byte after a
// recorded time adds 1 ns. It reports false if the time isn't known.
func (b batch) timeOf(l line) (_ time.Time, known bool) {
	if len(b.printed) == 0 {
		return time.Time{}, false
	}
	later := sort.Search(len(b.printed), func(n int) bool { return b.printed[n].Offset > l.offset })
	mark := b.printed[max(later-1, 0)]
	return mark.Printed.Add(time.Duration(l.offset - mark.Offset)), true
}

// records turns lines into log records. It creates a LoggerProvider each time, because nothing else can set a record's Resource.
func (l *Logger) records(ctx context.Context, b batch) []sdklog.Record {
	made := &gatherer{records: make([]sdklog.Record, 0, len(b.lines))}
	out := sdklog.NewLoggerProvider(sdklog.WithResource(l.source(b.container)), sdklog.WithProcessor(made)).Logger("mezzo")
	for n, line := range b.lines {
		var r log.Record
		observed := b.time.Add(time.Duration(n))
		at, known := b.timeOf(line)
		if !known || l.omitInstanceID && observed.Sub(at) > maxTimeAge { // other instances may have sent newer lines to the same stream
			at = observed
		}
		r.SetTimestamp(at)
		r.SetObservedTimestamp(observed)
		r.SetBody(attribute.StringValue(strings.ToValidUTF8(line.text, "\uFFFD"))) // the protocol allows only UTF-8
		r.AddAttributes(attribute.String("log.iostream", b.stream))
		out.Emit(ctx, r)
	}
	return made.records
}

// source describes the task that wrote the output. Log stores index the attributes that begin with "service".
func (l *Logger) source(c logger.Container) *resource.Resource {
	teamName, job := c.Labels[team.TeamLabel], c.Labels[team.JobLabel]
	all := map[string]string{
		"service.namespace": cmp.Or(teamName, c.Role), "service.name": cmp.Or(job, c.Framework), "service.instance.id": cmp.Or(c.Task, c.Executor),
		"container.id": c.ID, "mezzo.agent": c.Agent, "mezzo.framework": c.Framework, "mezzo.role": c.Role, "mezzo.task": c.Task,
		"mezzo.team": teamName, "mezzo.job": job,
	}
	if job != "" { // an instance's tasks share one executor, so the executor identifies the instance
		all["mezzo.instance"] = cmp.Or(c.Executor, c.Task)
	}
	if l.omitInstanceID {
		delete(all, "service.instance.id")
	}
	var present []attribute.KeyValue
	for key, value := range all {
		if value != "" {
			present = append(present, attribute.String(key, value))
		}
	}
	return resource.NewSchemaless(present...)
}

type gatherer struct{ records []sdklog.Record }

func (g *gatherer) OnEmit(_ context.Context, r *sdklog.Record) error {
	g.records = append(g.records, r.Clone())
	return nil
}

func (*gatherer) Enabled(context.Context, sdklog.EnabledParameters) bool { return true }
func (*gatherer) Shutdown(context.Context) error                         { return nil }
func (*gatherer) ForceFlush(context.Context) error                       { return nil }
