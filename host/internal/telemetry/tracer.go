package telemetry

import (
	"context"
	"hash/maphash"

	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// maxKept is how many spans a Tracer keeps. It forgets the oldest ones first, and their traces end early.
const maxKept = 4096

// Tracer begins the spans of a daemon, and carries them past its state machine, which knows nothing of traces. It is safe for
// concurrent use.
type Tracer struct {
	tracer trace.Tracer
	seed   maphash.Seed
	kept   *lru.Cache[uint64, trace.Span] // by hash, because IDs can be long
}

// SpanKey says what a span is about: a task or an executor.
type SpanKey struct{ Framework, Task, Executor string }

// NewTracer returns a Tracer.
func NewTracer(p trace.TracerProvider) *Tracer {
	kept, _ := lru.New[uint64, trace.Span](maxKept) // the size is valid
	return &Tracer{p.Tracer(scope), maphash.MakeSeed(), kept}
}

// Begin starts a span for a request from another process. If parent isn't a valid value of TraceHeader, it begins a new trace.
func (t *Tracer) Begin(ctx context.Context, parent, name string, attributes ...attribute.KeyValue) (context.Context, trace.Span) {
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{TraceHeader: parent})
	return t.tracer.Start(ctx, name, trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(attributes...))
}

// Keep remembers a span.
func (t *Tracer) Keep(k SpanKey, span trace.Span) { t.kept.Add(maphash.Comparable(t.seed, k), span) }

// Resume returns ctx with the span that was kept, if there is one. The Tracer may be nil.
func (t *Tracer) Resume(ctx context.Context, k SpanKey) context.Context {
	if t == nil {
		return ctx
	}
	if span, ok := t.kept.Peek(maphash.Comparable(t.seed, k)); ok {
		return trace.ContextWithSpan(ctx, span)
	}
	return ctx
}

// Take is like Resume, and forgets the span.
func (t *Tracer) Take(ctx context.Context, k SpanKey) context.Context {
	if t != nil {
		defer t.kept.Remove(maphash.Comparable(t.seed, k))
	}
	return t.Resume(ctx, k)
}
