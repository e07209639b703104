package telemetry

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// This file follows a framework's call through the master, the agent and their plugins, with OpenTelemetry. Only a Tracer begins traces.
// Other code continues the trace in its context, and does nothing if there is none.

// TraceHeader is the name of the trace context in HTTP and gRPC.
const TraceHeader = "traceparent"

const scope = "github.com/mezzo-cluster/mezzo"

// untraced is the span of work that isn't traced.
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

// CarryTrace returns ctx with the trace of another context.
func CarryTrace(ctx, from context.Context) context.Context {
	if !Traced(from) {
		return ctx
	}
	return trace.ContextWithSpan(ctx, trace.SpanFromContext(from))
}

// TraceParent returns the value of TraceHeader with which another process continues the trace, or "" if there is none.
func TraceParent(ctx context.Context) string {
	if !Traced(ctx) {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier[TraceHeader]
}
