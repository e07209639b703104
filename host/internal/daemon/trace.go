package daemon

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// launchedBy returns the tasks that a message launches, and their executor, whose ID is empty for command tasks.
func launchedBy(msg *linkv1.ToAgent) (tasks []telemetry.SpanKey, executor telemetry.SpanKey) {
	framework, id, launched := msg.Launches()
	for _, task := range launched {
		tasks = append(tasks, telemetry.SpanKey{Framework: framework, Task: task})
	}
	return tasks, telemetry.SpanKey{Framework: framework, Executor: id}
}

// passTrace adds the trace of a framework's call to the message that launches its task.
func (m *masterDaemon) passTrace(msg *linkv1.ToAgent) {
	if m.tracer == nil {
		return
	}
	tasks, _ := launchedBy(msg)
	for _, task := range tasks {
		if parent := telemetry.TraceParent(m.tracer.Take(context.Background(), task)); parent != "" {
			msg.Traceparent = parent
		}
	}
}

// beginTrace starts a span for each task of a traced message. An executor's launch is part of its first task's.
func (a *agentDaemon) beginTrace(msg *linkv1.ToAgent) {
	if a.tracer == nil || msg.GetTraceparent() == "" {
		return
	}
	tasks, executor := launchedBy(msg)
	for i, task := range tasks {
		_, span := a.tracer.Begin(context.Background(), msg.GetTraceparent(), "start task",
			attribute.String("mezzo.framework", task.Framework), attribute.String("mezzo.task", task.Task))
		a.tracer.Keep(task, span)
		if i == 0 && executor.Executor != "" {
			a.tracer.Keep(executor, span)
		}
	}
}

// endTrace ends a task's span when the agent reports that it runs or has ended.
func (a *agentDaemon) endTrace(u *linkv1.StatusUpdate) {
	if a.tracer == nil || u == nil {
		return
	}
	s := &mesos.TaskStatus{}
	if proto.Unmarshal(u.GetStatus(), s) != nil || s.GetState() != mesos.TaskState_TASK_RUNNING && !master.Terminal(s.GetState()) {
		return
	}
	span := trace.SpanFromContext(a.tracer.Take(context.Background(), telemetry.SpanKey{Framework: u.GetFrameworkId(), Task: s.GetTaskId().GetValue()}))
	var failure error
	if s.GetState() != mesos.TaskState_TASK_RUNNING && s.GetState() != mesos.TaskState_TASK_FINISHED {
		failure = fmt.Errorf("%v: %s", s.GetState(), s.GetMessage())
	}
	telemetry.EndSpan(span, failure)
}

// tracedContainers launches containers in the traces of their tasks.
type tracedContainers struct {
	effect.Containers
	tracer *telemetry.Tracer // may be nil
}

func (c tracedContainers) Launch(ctx context.Context, s containerizer.Spec) error {
	ctx = c.tracer.Take(ctx, telemetry.SpanKey{Framework: s.Framework, Executor: s.Executor})
	return c.Containers.Launch(c.tracer.Resume(ctx, telemetry.SpanKey{Framework: s.Framework, Task: s.Task}), s)
}
