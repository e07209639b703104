package otlp

import (
	"cmp"
	"context"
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
	lines     []string
	time      time.Time // the first line's timestamp
}

// records turns lines into log records. It creates a LoggerProvider each time, because nothing else can set a record's Resource.
func (l *Logger) records(ctx context.Context, b batch) []sdklog.Record {
	made := &gatherer{records: make([]sdklog.Record, 0, len(b.lines))}
	out := sdklog.NewLoggerProvider(sdklog.WithResource(l.source(b.container)), sdklog.WithProcessor(made)).Logger("mezzo")
	for n, line := range b.lines {
		var r log.Record
		at := b.time.Add(time.Duration(n)) // add 1 ns per line: log stores sort by time, and some drop identical lines with the same time
		r.SetTimestamp(at)
		r.SetObservedTimestamp(at)
		r.SetBody(attribute.StringValue(strings.ToValidUTF8(line, "\uFFFD"))) // the protocol allows only UTF-8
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
