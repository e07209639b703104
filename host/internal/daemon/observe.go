package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// observers are the log and the exporter of traces. A master and an agent in one process share them.
type observers struct {
	Log   *slog.Logger
	logs  *telemetry.Log
	spans sdktrace.SpanProcessor // nil if tracing is off
}

// observe opens the observers.
func (o *Options) observe(ctx context.Context) (err error) {
	if o.logs, err = telemetry.OpenLog(o.Stderr, telemetry.LogConfig(o.Settings.Log)); err != nil {
		return err
	}
	o.Log = o.logs.Logger
	c := o.Settings.Tracing
	if c == nil {
		return nil
	}
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(c.Endpoint), otlptracehttp.WithHeaders(c.Headers))
	if err != nil {
		return fmt.Errorf("export traces to %s: %w", c.Endpoint, err)
	}
	warning := &rate.Sometimes{Interval: time.Minute}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { // the library reports errors in no other way
		warning.Do(func() { o.Log.Warn("traces not exported", "error", err) })
	}))
	// If the collector is slow or down, the queue drops spans. Nothing waits for it.
	o.spans = sdktrace.NewBatchSpanProcessor(exporter, sdktrace.WithBatchTimeout(time.Second))
	return nil
}

// end exports the last spans and closes the log. err is why the daemon ends, or nil.
func (o *Options) end(err error) {
	if o.spans != nil {
		ctx, cancel := context.WithTimeout(context.Background(), drainTime)
		defer cancel()
		_ = o.spans.Shutdown(ctx) // the daemon ends anyway
	}
	o.logs.Close(err)
}

// newTracer returns the tracer of a master or an agent, or nil if tracing is off.
func (o *Options) newTracer(service, configuredHostname string) *telemetry.Tracer {
	if o.spans == nil {
		return nil
	}
	sampler := sdktrace.NeverSample()
	if n := o.Settings.Tracing.SampleOneIn; n > 0 {
		sampler = sdktrace.TraceIDRatioBased(1 / float64(n))
	}
	limits := sdktrace.NewSpanLimits()
	limits.AttributeValueLengthLimit = 255
	host, _ := inventory.Hostname(configuredHostname) // the daemon doesn't start without one
	return telemetry.NewTracer(sdktrace.NewTracerProvider(
		sdktrace.WithSpanProcessor(o.spans), sdktrace.WithSampler(sdktrace.ParentBased(sampler)), sdktrace.WithRawSpanLimits(limits),
		sdktrace.WithResource(resource.NewSchemaless(
			attribute.String("service.name", service), attribute.String("service.version", version.Mezzo()), attribute.String("host.name", host),
		)),
	))
}

// logRequest logs a request that has been answered, if that is turned on. It leaves out the query, which can have secrets.
func (o *Options) logRequest(r *http.Request, status int, took time.Duration) {
	if o.logs.Level.LogsRequests() {
		o.Log.Info("request", "method", r.Method, "path", r.URL.Path, "status", status, "seconds", took.Seconds(),
			"address", r.RemoteAddr, "forwarded_for", r.Header.Get("X-Forwarded-For"), "user_agent", r.UserAgent())
	}
}
