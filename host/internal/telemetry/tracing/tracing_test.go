package tracing

import (
	"context"
	"testing"
)

func untracedWork(ctx context.Context) {
	var off *Tracer
	ctx, span := Start(Carry(ctx, off.Take(ctx, Key{Task: "t"})), "work")
	_ = Parent(ctx)
	End(span, context.Canceled)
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
