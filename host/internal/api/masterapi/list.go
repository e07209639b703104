package masterapi

import (
	"context"
	"iter"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// These are the responses of the operator API that grow with the cluster.

func listState(ctx context.Context, v *view.Viewer) endpoint.Part {
	return endpoint.Part{Name: "get_state", Parts: []endpoint.Part{
		listTasks(ctx, v), listExecutors(ctx, v), listFrameworks(ctx, v), listAgents(ctx, v),
	}}
}

func listTasks(ctx context.Context, v *view.Viewer) endpoint.Part {
	seen := func(name endpoint.Name, all view.TaskList) endpoint.List {
		return endpoint.List{Name: name, Type: &mesos.Task{}, Encoded: view.EncodedTasks(v.Tasks(ctx, "", all))}
	}
	return endpoint.Part{Name: "get_tasks", Lists: []endpoint.List{
		seen("tasks", v.State.Tasks), seen("completed_tasks", v.State.CompletedTasks), seen("unreachable_tasks", v.State.UnreachableTasks),
	}}
}

func listFrameworks(ctx context.Context, v *view.Viewer) endpoint.Part {
	seen := func(name endpoint.Name, all iter.Seq[*master.Framework]) endpoint.List {
		return endpoint.List{Name: name, Elements: v.FrameworkElements(ctx, all)}
	}
	return endpoint.Part{Name: "get_frameworks", Lists: []endpoint.List{
		seen("frameworks", v.State.Frameworks()), seen("completed_frameworks", v.State.CompletedFrameworks()),
	}}
}

func listAgents(ctx context.Context, v *view.Viewer) endpoint.Part {
	return endpoint.Part{Name: "get_agents", Lists: []endpoint.List{
		{Name: "agents", Type: &operator.Response_GetAgents_Agent{}, Encoded: v.EncodedAgents(ctx, v.State.Agents())},
		{Name: "recovered_agents", Each: endpoint.Messages(v.State.RecoveredAgents(), (*master.RecoveredAgent).Info)},
	}}
}

func listOperations(ctx context.Context, v *view.Viewer) endpoint.Part {
	return endpoint.Part{Name: "get_operations", Lists: []endpoint.List{
		{Name: "operations", Each: endpoint.Messages(v.Operations(ctx), view.OperationMessage)},
	}}
}

func listRoles(ctx context.Context, v *view.Viewer) endpoint.Part {
	return endpoint.Part{Name: "get_roles", Lists: []endpoint.List{
		{Name: "roles", Each: endpoint.Messages(v.Roles(ctx), (*view.Role).Message)},
	}}
}
