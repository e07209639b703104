// Package tracing follows a framework's call through the master, the agent and their plugins, with OpenTelemetry. Only a Tracer
// begins traces. Other code continues the trace in its context, and does nothing if there is none.
//
// It imports OpenTelemetry's API, but not its SDK: host/internal/daemon exports the spans.
package tracing

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// Header is the name of the trace context in HTTP and gRPC.
const Header = "traceparent"

const scope = "github.com/mezzo-cluster/mezzo"

// untraced is the span of work that isn't traced.
var untraced trace.Span = noop.Span{}

// On reports whether ctx belongs to a trace.
func On(ctx context.Context) bool { return trace.SpanContextFromContext(ctx).IsSampled() }

// Start starts a span below the one in ctx. Without one, it allocates nothing.
func Start(ctx context.Context, name string) (context.Context, trace.Span) {
	if !On(ctx) {
		return ctx, untraced
	}
	return trace.SpanFromContext(ctx).TracerProvider().Tracer(scope).Start(ctx, name)
}

// End ends a span, as a failure unless err is nil.
func End(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		span.SetStatus(codes.Error, fmt.Sprintf("%.500v", err))
	}
	span.End()
}

// Carry returns ctx with the trace of another context.
func Carry(ctx, from context.Context) context.Context {
	if !On(from) {
		return ctx
	}
	return trace.ContextWithSpan(ctx, trace.SpanFromContext(from))
}

// Parent returns the value of Header with which another process continues the trace, or "" if there is none.
func Parent(ctx context.Context) string {
	if !On(ctx) {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier[Header]
}
