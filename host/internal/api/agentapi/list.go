package agentapi

import (
	"context"
	"iter"

	"google.golang.org/protobuf/proto"

	state "github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// These are the responses of the operator API that grow with the number of tasks.

func listState(ctx context.Context, v *viewer) endpoint.Part {
	return endpoint.Part{Name: "get_state", Parts: []endpoint.Part{listTasks(ctx, v), listExecutors(ctx, v), listFrameworks(ctx, v)}}
}

// each yields every executor that the caller may see, and whether it has completed.
func (v *viewer) each(ctx context.Context, yield func(f *framework, x *state.Executor, completed bool) bool) {
	of := func(one *state.Framework) bool {
		f := v.framework(ctx, one)
		if f == nil {
			return true
		}
		for x := range f.Executors() {
			if v.executor(ctx, f, x) && !yield(f, x, false) {
				return false
			}
		}
		for _, x := range f.Completed {
			if v.executor(ctx, f, x) && !yield(f, x, true) {
				return false
			}
		}
		return true
	}
	for f := range v.state.Frameworks() {
		if !of(f) {
			return
		}
	}
	for _, f := range v.state.CompletedFrameworks() {
		if !of(f) {
			return
		}
	}
}

// taskList lists the tasks that pick returns for each executor.
func (v *viewer) taskList(ctx context.Context, name string, pick func(*state.Executor) []*state.Task) endpoint.List {
	var all iter.Seq[proto.Message] = func(yield func(proto.Message) bool) {
		v.each(ctx, func(f *framework, x *state.Executor, _ bool) bool {
			for t := range v.tasks(ctx, f, pick(x)) {
				if !yield(t.Task) {
					return false
				}
			}
			return true
		})
	}
	return endpoint.List{Name: endpoint.Name(name), Each: all}
}

func listTasks(ctx context.Context, v *viewer) endpoint.Part {
	return endpoint.Part{Name: "get_tasks", Lists: []endpoint.List{
		v.taskList(ctx, "pending_tasks", func(*state.Executor) []*state.Task { return nil }),
		v.taskList(ctx, "queued_tasks", func(x *state.Executor) []*state.Task { return x.Queued }),
		v.taskList(ctx, "launched_tasks", func(x *state.Executor) []*state.Task { return x.Tasks }),
		v.taskList(ctx, "terminated_tasks", func(x *state.Executor) []*state.Task { return x.Terminated }),
		v.taskList(ctx, "completed_tasks", func(x *state.Executor) []*state.Task { return x.Completed }),
	}}
}

func listExecutors(ctx context.Context, v *viewer) endpoint.Part {
	list := func(name string, completed bool) endpoint.List {
		return endpoint.List{Name: endpoint.Name(name), Each: func(yield func(proto.Message) bool) {
			v.each(ctx, func(_ *framework, x *state.Executor, ended bool) bool {
				return ended != completed || yield(&agent.Response_GetExecutors_Executor{ExecutorInfo: x.Message()})
			})
		}}
	}
	return endpoint.Part{Name: "get_executors", Lists: []endpoint.List{list("executors", false), list("completed_executors", true)}}
}

func listFrameworks(ctx context.Context, v *viewer) endpoint.Part {
	one := func(f *state.Framework, yield func(proto.Message) bool) bool {
		seen := v.framework(ctx, f)
		return seen == nil || yield(&agent.Response_GetFrameworks_Framework{FrameworkInfo: seen.info})
	}
	return endpoint.Part{Name: "get_frameworks", Lists: []endpoint.List{
		{Name: "frameworks", Each: func(yield func(proto.Message) bool) {
			for f := range v.state.Frameworks() {
				if !one(f, yield) {
					return
				}
			}
		}},
		{Name: "completed_frameworks", Each: func(yield func(proto.Message) bool) {
			for _, f := range v.state.CompletedFrameworks() {
				if !one(f, yield) {
					return
				}
			}
		}},
	}}
}
