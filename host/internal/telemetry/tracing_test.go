package telemetry

import (
	"context"
	"testing"
)

func untracedWork(ctx context.Context) {
	var off *Tracer
	ctx, span := StartSpan(CarryTrace(ctx, off.Take(ctx, SpanKey{Task: "t"})), "work")
	_ = TraceParent(ctx)
	EndSpan(span, context.Canceled)
}

func TestFreeWhenOff(t *testing.T) {
	if n := testing.AllocsPerRun(100, func() { untracedWork(t.Context()) }); n != 0 {
		t.Errorf("%g allocations", n)
	}
}

func BenchmarkOff(b *testing.B) {
	for b.Loop() {
		untracedWork(b.Context())
	}
}
