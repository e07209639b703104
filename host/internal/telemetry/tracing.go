package telemetry

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// This file uses OpenTelemetry to trace a framework's call through the master, the agent and their plugins. Only a Tracer starts
// new traces. All other code continues the trace that it finds in a context, and does nothing if the context has no trace.

// TraceHeader is the HTTP and gRPC header that carries the trace context.
const TraceHeader = "traceparent"

const scope = "github.com/mezzo-cluster/mezzo"

var untraced trace.Span = noop.Span{}

// Traced reports whether ctx belongs to a trace.
func Traced(ctx context.Context) bool { return trace.SpanContextFromContext(ctx).IsSampled() }

// StartSpan starts a child of the span in ctx. If ctx isn't traced, it allocates nothing.
func StartSpan(ctx context.Context, name string) (context.Context, trace.Span) {
	if !Traced(ctx) {
		return ctx, untraced
	}
	return trace.SpanFromContext(ctx).TracerProvider().Tracer(scope).Start(ctx, name)
}

// EndSpan ends a span, and marks it as failed if err isn't nil.
func EndSpan(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		span.SetStatus(codes.Error, fmt.Sprintf("%.500v", err))
	}
	span.End()
}

// CarryTrace returns a copy of ctx that continues the second context's trace. If there's no such trace, it returns ctx.
func CarryTrace(ctx, from context.Context) context.Context {
	if !Traced(from) {
		return ctx
	}
	return trace.ContextWithSpan(ctx, trace.SpanFromContext(from))
}

// TraceParent returns the TraceHeader value that lets another process continue the trace. It returns "" if ctx isn't traced.
func TraceParent(ctx context.Context) string {
	if !Traced(ctx) {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier[TraceHeader]
}
