package masterapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

type explainAnswer struct {
	Framework string          `json:"framework"`
	Reasons   []explainReason `json:"reasons"`
}

type explainReason struct {
	Code   string    `json:"code"`
	Text   string    `json:"text"`
	Role   string    `json:"role,omitempty"`
	Agent  string    `json:"agent,omitempty"`
	Agents int       `json:"agents,omitempty"`
	Until  time.Time `json:"until,omitzero"`
	// Examples is a sample of the agents that the reason applies to.
	Examples []explainAgent `json:"examples,omitempty"`
}

type explainAgent struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
}

func explainAgents(s *master.State, ids []string) (agents []explainAgent) {
	for _, id := range ids[:min(len(ids), allocator.MaxExamples)] {
		if a := s.Agent(id); a != nil {
			agents = append(agents, explainAgent{id, a.Hostname})
		}
	}
	return agents
}

// explainRejection describes a framework's last rejected task. It includes the task's ID and the reason only if the
// caller may see that task.
func explainRejection(ctx context.Context, who auth.Principal, control *auth.Control, f *master.Framework) (string, error) {
	r := f.Rejection
	text := fmt.Sprintf("Tasks that the master has refused: %d, the last at %s.", r.Count, r.Time.UTC().Format(time.RFC3339))
	viewer, err := control.View(ctx, who, authorizer.ViewTask)
	if err != nil {
		return "", err
	}
	visible := viewer.All() || who.Name == f.Principal
	if info := r.Info(); info != nil {
		visible = viewer.Allows(ctx, &auth.Task{
			ID: info.GetTaskId().GetValue(), State: mesos.TaskState_TASK_ERROR.String(), Framework: view.FrameworkObject(f),
			Info: func() *mesos.TaskInfo { return info },
		})
	}
	if visible {
		text += fmt.Sprintf(" That was %q: %s", r.Task, r.Message)
	}
	return text, viewer.Err()
}

// Explain responds with why a framework's tasks were refused, and why the framework gets no more offers. The query
// parameter "framework" is the framework's ID. The ask function queries the allocator. Pass nil if there's no allocator.
func Explain(w http.ResponseWriter, r *http.Request, who auth.Principal, control *auth.Control, state func() *master.State,
	ask func(ctx context.Context, framework string) (allocator.Explanation, error),
) error {
	id := r.URL.Query().Get("framework")
	f, seen := state().Framework(id), false
	if f != nil {
		var err error
		if seen, err = control.Sees(r.Context(), who, authorizer.ViewFramework, view.FrameworkObject(f)); err != nil {
			return endpoint.AccessError(err)
		}
	}
	if !seen {
		return endpoint.Errorf(http.StatusNotFound, "Framework cannot be found")
	}
	if ask == nil {
		return endpoint.Errorf(http.StatusConflict, "no allocator is configured, so there are no offers")
	}
	e, err := ask(r.Context(), id)
	if err != nil {
		return endpoint.Unavailable(time.Second, "%v", err)
	}
	answer := explainAnswer{Framework: id, Reasons: []explainReason{}}
	if f.Rejection != nil {
		text, err := explainRejection(r.Context(), who, control, f)
		if err != nil {
			return endpoint.AccessError(err)
		}
		answer.Reasons = append(answer.Reasons, explainReason{Code: "launch_refused", Text: text})
	}
	if f.UserNotice != "" {
		answer.Reasons = append(answer.Reasons, explainReason{Code: "user_unchanged", Text: f.UserNotice})
	}
	for _, x := range e.Reasons {
		answer.Reasons = append(answer.Reasons, explainReason{
			Code: string(x.Code), Text: x.Text, Role: x.Role, Agent: x.Agent, Agents: x.Agents, Until: x.Until,
			Examples: explainAgents(state(), x.Examples),
		})
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(answer)
}
