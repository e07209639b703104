package launcher

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel/attribute"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
)

// beginTrace starts the span of a launch if ctx belongs to a trace, and lets the command continue it. Call it before others know
// the container. run ends the span.
func (c *container) beginTrace(ctx context.Context) {
	if c.ctx, c.span = telemetry.StartSpan(telemetry.CarryTrace(c.ctx, ctx), "launch container"); c.span.IsRecording() {
		c.span.SetAttributes(attribute.String("container.id", c.id))
		first := []containerizer.Variable{{Name: "TRACEPARENT", Value: telemetry.TraceParent(c.ctx)}} // the task's own replaces it
		c.spec.Command.Environment = slices.Concat(first, c.spec.Command.Environment)
	}
}

// run prepares a container, in a span of its own.
func (s stage) run(c *container, plan *merged) error {
	ctx, span := telemetry.StartSpan(c.ctx, s.name)
	err := s.prepare(ctx, c, plan)
	telemetry.EndSpan(span, err)
	return err
}
