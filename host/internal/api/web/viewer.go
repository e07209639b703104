package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// session describes the viewer and the master. It works while the authorizer is down.
func (u *UI) session(_ context.Context, who auth.Principal, s *master.State, _ url.Values) (parts, error) {
	listed, _ := u.Schedulers.Get() // an invalid list is empty
	p := parts{
		"jobs":      len(listed.Schedulers) > 0 && !who.IsAnonymous(),
		"principal": who.Name, "cluster": u.Cluster, "version": version.Mezzo(),
		"leader": u.Leadership.Leader().Address, "masters": u.Masters(), "started": millis(s.Leader().Started), "elected": millis(s.Leader().Elected),
	}
	if r := u.Control.Revision(); u.Control.Enabled() {
		p["policy"] = object{"revision": r.ID, "loaded": millis(r.Loaded), "rejected": r.Problem != ""}
	}
	return p, nil
}

// denials lists the viewer's recent denials. Those who may read the master's log, where they are too, see everybody's.
func (u *UI) denials(ctx context.Context, who auth.Principal, _ *master.State, _ url.Values) (parts, error) {
	everybody, err := u.Control.Sees(ctx, who, authorizer.AccessMesosLog, auth.Cluster{})
	rows := []object{}
	for _, d := range u.Audit.Denials() {
		if (everybody || d.Principal == who.Name) && len(rows) < pageSize {
			rows = append(rows, object{
				"at": millis(d.At), "principal": cmp.Or(d.Principal, "anonymous"), "action": d.Action, "object": d.Object, "reason": d.Reason,
				"revision": d.Revision,
			})
		}
	}
	return parts{"everybody": everybody, "rows": rows}, err
}

// shadow lists where the shadow policies differ. That names objects which the viewer may not see, so it's only for those who may read the
// master's log, where the differences are, too.
func (u *UI) shadow(ctx context.Context, who auth.Principal, _ *master.State, _ url.Values) (parts, error) {
	if allowed, err := u.Control.Sees(ctx, who, authorizer.AccessMesosLog, auth.Cluster{}); !allowed {
		return parts{"configured": false}, err
	}
	r, err := u.Control.Shadow(ctx)
	rows := []object{}
	for _, d := range r.Differences[:min(len(r.Differences), 100)] {
		rows = append(rows, object{
			"at": millis(d.At), "count": d.Count, "change": d.Latest.Change, "principal": cmp.Or(d.Latest.Principal, "anonymous"),
			"action": d.Latest.Action, "object": d.Latest.Object, "reason": d.Latest.Reason,
		})
	}
	return parts{
		"configured": r.Revision != "" || r.Problem != "", "revision": r.Revision, "problem": r.Problem, "since": millis(r.Since),
		"compared": r.Compared, "skipped": r.Skipped, "rows": rows,
	}, err
}

// may says whether the viewer may use a button. It only informs: the endpoint behind the button decides again.
func (u *UI) may(ctx context.Context, who auth.Principal, s *master.State, params url.Values) (parts, error) {
	q := questionOf(s, params)
	for action, o := range q.mustSee {
		if seen, err := u.Control.Sees(ctx, who, action, o); !seen {
			return parts{"allowed": false}, err
		}
	}
	if q.object == nil {
		return parts{"allowed": false}, nil
	}
	_, err := u.Control.Check(ctx, who, q.action, q.object)
	if denied, ok := errors.AsType[*auth.DeniedError](err); ok {
		return parts{"allowed": false, "reason": text(cmp.Or(denied.Reason, denied.Error()))}, nil
	}
	return parts{"allowed": err == nil}, err
}

// question is what policies decide about when a button is used.
type question struct {
	action authorizer.Action
	object auth.Object // nil if it doesn't exist
	// mustSee has what the viewer must be able to see. Otherwise the answer is that for an object that doesn't exist.
	mustSee map[authorizer.Action]auth.Object
}

// The actions behind the buttons of agents and machines.
var (
	agentButtons = map[string]authorizer.Action{
		"gone": authorizer.MarkAgentGone, "drain": authorizer.DrainAgent, "deactivate": authorizer.DeactivateAgent, "reactivate": authorizer.ReactivateAgent,
	}
	machineButtons = map[string]authorizer.Action{
		"schedule": authorizer.UpdateMaintenanceSchedule, "down": authorizer.StartMaintenance, "up": authorizer.StopMaintenance,
	}
)

func questionOf(s *master.State, params url.Values) question {
	f := s.Framework(params.Get("framework"))
	switch button := params.Get("action"); {
	case button == "reload":
		return question{action: authorizer.GetEndpointWithPath, object: &auth.Endpoint{Path: "/plugins/reload", Method: http.MethodPost}}
	case button == "log":
		return question{action: authorizer.SetLogLevel, object: auth.Cluster{}}
	case machineButtons[button] != "":
		return question{action: machineButtons[button], object: &auth.Machine{Hostname: params.Get("hostname"), IP: params.Get("ip")}}
	case agentButtons[button] != "":
		if a := view.AgentObject(s, params.Get("agent")); a != nil {
			return question{action: agentButtons[button], object: a}
		}
	case button == "quota":
		return question{action: authorizer.UpdateQuotaWithConfig, object: &auth.Role{Name: params.Get("role")}}
	case button == "weight":
		return question{action: authorizer.UpdateWeight, object: &auth.Role{Name: params.Get("role")}}
	case button == "teardown" && f != nil:
		o := view.FrameworkObject(f)
		return question{authorizer.TeardownFramework, o, map[authorizer.Action]auth.Object{authorizer.ViewFramework: o}}
	case (button == "kill" || button == "shell") && f != nil:
		if t := cmp.Or(s.Task(f.ID, params.Get("task")), s.UnreachableTask(f.ID, params.Get("task"))); t != nil {
			return aboutTask(button, t, view.TaskObject(s, t, view.FrameworkObject(f)))
		}
	}
	return question{}
}

func aboutTask(button string, t *master.Task, o *auth.Task) question {
	q := question{authorizer.KillTask, o, map[authorizer.Action]auth.Object{authorizer.ViewFramework: o.Framework, authorizer.ViewTask: o}}
	if button == "shell" {
		x := executorOf(t, o)
		q.action, q.object = authorizer.LaunchNestedContainerSession, &auth.Container{User: x.User, Owner: o.Framework.Principal, Executor: x}
	}
	return q
}

func executorOf(t *master.Task, o *auth.Task) *auth.Executor {
	m := view.TaskMessage(t)
	return &auth.Executor{ID: cmp.Or(m.GetExecutorId().GetValue(), t.ID), User: o.Field("user").Text(), Agent: t.Agent, Labels: m.GetLabels(), Framework: o.Framework}
}
