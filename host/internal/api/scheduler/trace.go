package scheduler

import (
	"net/http"
	"slices"

	"go.opentelemetry.io/otel/attribute"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// maxTraced is how many tasks of one call are followed to their containers.
const maxTraced = 100

// sendTraced is send with a span. Routine calls, which the audit log leaves out too, get one only if the framework asks for it.
func (e *Endpoint) sendTraced(r *http.Request, c caller, stream master.StreamID, call *scheduler.Call) error {
	if e.Tracer == nil || typeOf(call).object == nil && r.Header.Get(telemetry.TraceHeader) == "" {
		return e.send(r, c, stream, call)
	}
	ctx, span := e.Tracer.Begin(r.Context(), r.Header.Get(telemetry.TraceHeader), call.GetType().String(),
		attribute.String("mezzo.framework", c.framework), attribute.String("mezzo.principal", c.who.Name))
	room := maxTraced
	for _, op := range call.GetAccept().GetOperations() {
		for _, t := range slices.Concat(op.GetLaunch().GetTaskInfos(), op.GetLaunchGroup().GetTaskGroup().GetTasks()) {
			if room--; room >= 0 && span.IsRecording() {
				e.Tracer.Keep(telemetry.SpanKey{Framework: c.framework, Task: t.GetTaskId().GetValue()}, span)
			}
		}
	}
	err := e.send(r.WithContext(ctx), c, stream, call)
	telemetry.EndSpan(span, err)
	return err
}
