package view

import (
	"cmp"
	"context"
	"iter"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Executors yields the executors that the caller may see of a framework that the caller may see.
func (v *Viewer) Executors(ctx context.Context, f *master.Framework) iter.Seq[*master.Executor] {
	return func(yield func(*master.Executor) bool) {
		for range v.State.Executors(f.ID) { // most frameworks have none, and the authorizer needn't be asked
			v.selectExecutors(ctx, f, yield)
			return
		}
	}
}

func (v *Viewer) selectExecutors(ctx context.Context, f *master.Framework, yield func(*master.Executor) bool) {
	seen, err := v.control.View(ctx, v.who, authorizer.ViewExecutor)
	if err == nil {
		framework := FrameworkObject(f)
		auth.Select(ctx, seen, v.State.Executors(f.ID), func(e *master.Executor) auth.Object {
			info := e.Info()
			return &auth.Executor{
				ID: e.ID, Name: info.GetName(), Agent: e.Agent, Labels: info.GetLabels(), Framework: framework,
				User: runas.Task(&mesos.TaskInfo{Executor: info}, f.User, taskUserOn(v.State, e.Agent)),
			}
		})(yield)
		err = seen.Err()
	}
	v.err = cmp.Or(v.err, err)
}
