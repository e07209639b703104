package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func tasks(ctx context.Context, s *census.Sight, params url.Values) func() parts {
	list := s.ListTasks(ctx, matchTasks(params), sorting(params, map[string]func(a, b *census.Task) int{
		"":     func(a, b *census.Task) int { return cmp.Compare(b.Started, a.Started) },
		"name": func(a, b *census.Task) int { return compareNames(a.Name, b.Name) },
		"cpus": func(a, b *census.Task) int { return cmp.Compare(b.Has[0], a.Has[0]) },
		"mem":  func(a, b *census.Task) int { return cmp.Compare(b.Has[1], a.Has[1]) },
	}))
	return func() parts {
		return tablePage(params, list.Len(), list.All, func(t *census.Task) (string, any) {
			return strconv.FormatUint(t.Serial, 36), stamped{t, func() any { return taskRow(t) }}
		})
	}
}

func matchTasks(params url.Values) func(*census.Task) bool {
	found, state := census.Search(params.Get("q")), params.Get("state")
	owner, on, role := params.Get("framework"), params.Get("agent"), params.Get("role")
	inState := func(t *census.Task) bool { return wanted(state, t.Status) }
	switch state {
	case "active":
		inState = (*census.Task).Active
	case "failed":
		inState = (*census.Task).Failed
	case "ended":
		inState = func(t *census.Task) bool { return t.Ended != 0 }
	}
	return func(t *census.Task) bool {
		return inState(t) && wanted(owner, t.Framework) && wanted(on, t.Agent) && (role == "" || resource.IsSubrole(t.Role, role)) && found(t.Text)
	}
}

func taskRow(t *census.Task) object {
	return object{
		"id": t.ID, "name": t.Name, "state": t.Status, "role": census.Short(t.Role), "has": t.Has.Floats(), "started": t.Started, "ended": t.Ended,
		"framework": ref{t.Framework, census.Short(t.Owner.Name)}, "agent": ref{t.Agent, t.Host},
	}
}

func task(_ context.Context, s *census.Sight, params url.Values) func() parts {
	return func() parts {
		t := s.Task(params.Get("framework"), params.Get("task"))
		if t == nil {
			return nil
		}
		return parts{"task": stamped{t, func() any { return taskDetails(s.State, t) }}}
	}
}

// command shows a task's command to those who may also read its sandbox, because it may have passwords.
func (u *UI) command(ctx context.Context, who auth.Principal, s *master.State, params url.Values) (parts, error) {
	id, name := params.Get("framework"), params.Get("task")
	f, t := s.Framework(id), cmp.Or(s.Task(id, name), s.UnreachableTask(id, name))
	for ended := range s.CompletedFrameworks() {
		if f == nil && ended.ID == id {
			f = ended
		}
	}
	for _, ended := range slices.Backward(slices.Collect(s.CompletedTasks(id))) {
		if t == nil && ended.ID == name {
			t = ended
		}
	}
	if f == nil || t == nil {
		return parts{}, nil
	}
	o := view.TaskObject(s, t, view.FrameworkObject(f))
	for action, object := range map[authorizer.Action]auth.Object{
		authorizer.ViewFramework: o.Framework, authorizer.ViewTask: o, authorizer.AccessSandbox: executorOf(t, o),
	} {
		if seen, err := u.Control.Sees(ctx, who, action, object); !seen {
			return parts{}, err
		}
	}
	command := t.Info().GetCommand()
	shown := parts{"command": text(command.GetValue())}
	if !command.GetShell() {
		shown["arguments"] = some(command.GetArguments(), text)
	}
	return shown, nil
}

// taskDetails shows no more than the API does.
func taskDetails(s *master.State, t *census.Task) object {
	o, m := taskRow(t), view.TaskMessage(t.Task)
	image := m.GetContainer().GetMesos().GetImage()
	o["url"] = text(t.Owner.Info().GetWebuiUrl())
	o["image"] = text(cmp.Or(image.GetDocker().GetName(), image.GetAppc().GetName(), m.GetContainer().GetDocker().GetImage()))
	o["user"] = census.Short(view.TaskObject(s, t.Task, view.FrameworkObject(t.Owner)).Field("user").Text())
	o["executor"], o["labels"], o["steps"] = cmp.Or(m.GetExecutorId().GetValue(), t.ID), labels(m.GetLabels()), timeline(t)
	o["limits"] = some(slices.Sorted(maps.Keys(m.GetLimits())), func(name string) string {
		return strings.Replace(fmt.Sprintf("%s=%g", census.Short(name), m.GetLimits()[name].GetValue()), "+Inf", "Infinity", 1)
	})
	if strings.HasSuffix(t.Health, "healthy") {
		o["health"] = t.Health
	}
	var ports []string
	for r := range t.Resources.All() {
		if r.Name == "ports" {
			ports = append(ports, r.Ranges.String())
		}
	}
	o["ports"] = text(strings.Join(ports, ", "))
	for _, status := range t.Statuses() {
		if c := status.GetContainerStatus(); c.GetContainerId() != nil {
			var addresses []*mesos.NetworkInfo_IPAddress
			for _, network := range c.GetNetworkInfos() {
				addresses = append(addresses, network.GetIpAddresses()...)
			}
			o["container"], o["addresses"] = c.GetContainerId(), some(addresses, (*mesos.NetworkInfo_IPAddress).GetIpAddress)
		}
	}
	return o
}

type step struct {
	State   string `json:"state"`
	At      int64  `json:"at"`
	Message string `json:"message"`
	Reason  string `json:"reason"`
}

// timeline returns what has happened to a task. Only the master that launched it knows about its offer.
func timeline(t *census.Task) []step {
	steps := []step{}
	if t.Launched != 0 {
		steps = append(steps,
			step{State: "offered", At: t.Offered, Message: fmt.Sprintf("The allocator offered %s to %s.", cmp.Or(t.Host, t.Agent), census.Short(t.Owner.Name))},
			step{State: "launched", At: t.Launched, Message: "The framework accepted the offer."})
	}
	for _, s := range t.Statuses() {
		next := step{State: s.GetState().String(), At: census.TimeOf(s.GetTimestamp()), Message: text(s.GetMessage())}
		if s.Reason != nil {
			next.Reason = s.GetReason().String()
		}
		steps = append(steps, next)
	}
	return steps
}
