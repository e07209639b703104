package masterapi

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/evacuate"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

var drainCalls = []call{
	{kind: operator.Call_DRAIN_AGENT, needs: "drain_agent", change: drainAgent},
	{kind: operator.Call_DEACTIVATE_AGENT, needs: "deactivate_agent", change: deactivateAgent},
	{kind: operator.Call_REACTIVATE_AGENT, needs: "reactivate_agent", change: reactivateAgent},
	{path: "/drain/status", method: http.MethodGet, document: writeDrain},
	{path: "/drain/announce", form: announceDrain},
	{path: "/drain/withdraw", form: withdrawDrainNotice},
}

// longestDrainNotice keeps a deadline within what nanoseconds can express.
const longestDrainNotice = 100 * 365 * 24 * time.Hour

// announceDrain deactivates the agent given by `agent`, and asks frameworks to leave it within `timeout`, such as 10m.
func announceDrain(s *master.State, form url.Values) (*target, error) {
	timeout, err := time.ParseDuration(form.Get("timeout"))
	if err != nil || timeout < 0 {
		return nil, endpoint.BadRequest("timeout %.100q is not a duration such as 10m", form.Get("timeout"))
	}
	id := form.Get("agent")
	return agentTarget(s, id, func(_ string, reply master.ReplyID) master.Event {
		return master.AnnounceDrain{Agent: id, Timeout: min(timeout, longestDrainNotice), Reply: reply}
	}, authorizer.DrainAgent)
}

func withdrawDrainNotice(s *master.State, form url.Values) (*target, error) {
	id := form.Get("agent")
	return agentTarget(s, id, func(_ string, reply master.ReplyID) master.Event {
		return master.WithdrawDrainNotice{Agent: id, Reply: reply}
	}, authorizer.DrainAgent)
}

func drainAgent(s *master.State, c *operator.Call) (*target, error) {
	d := c.GetDrainAgent()
	ev := master.DrainAgent{Agent: d.GetAgentId().GetValue(), MarkGone: d.GetMarkGone()}
	if grace := d.GetMaxGracePeriod(); grace != nil {
		if ev.MaxGrace = new(grace.AsDuration()); *ev.MaxGrace < 0 {
			return nil, endpoint.BadRequest("'max_grace_period' must not be negative")
		}
	}
	actions := []authorizer.Action{authorizer.DrainAgent}
	if ev.MarkGone {
		actions = append(actions, authorizer.MarkAgentGone)
	}
	return agentTarget(s, ev.Agent, func(_ string, reply master.ReplyID) master.Event {
		ev.Reply = reply
		return ev
	}, actions...)
}

func deactivateAgent(s *master.State, c *operator.Call) (*target, error) {
	id := c.GetDeactivateAgent().GetAgentId().GetValue()
	return agentTarget(s, id, func(_ string, reply master.ReplyID) master.Event {
		return master.DeactivateAgent{Agent: id, Reply: reply}
	}, authorizer.DeactivateAgent)
}

func reactivateAgent(s *master.State, c *operator.Call) (*target, error) {
	id := c.GetReactivateAgent().GetAgentId().GetValue()
	return agentTarget(s, id, func(_ string, reply master.ReplyID) master.Event {
		return master.ReactivateAgent{Agent: id, Reply: reply}
	}, authorizer.ReactivateAgent)
}

// agentTarget returns a change of an agent for which the caller needs all the actions. Everybody may know which agents exist.
func agentTarget(s *master.State, id string, event func(string, master.ReplyID) master.Event, actions ...authorizer.Action) (*target, error) {
	agent := view.AgentObject(s, id)
	if agent == nil {
		return nil, endpoint.BadRequest(master.UnknownAgent)
	}
	t := &target{name: "agent " + auth.ID(id), event: event}
	for _, action := range actions {
		t.needs = append(t.needs, view.Permission{Action: action, Objects: []auth.Object{agent}})
	}
	return t, nil
}

// writeDrain writes how far the drain of the agent given by `agent` is, and what it waits for.
func writeDrain(ctx context.Context, doc *document.Writer, v *view.Viewer, q url.Values) {
	id := q.Get("agent")
	a, info := v.State.Agent(id), v.State.Deactivation(id).DrainInfo()
	state := "NONE"
	if _, gone := v.State.Gone(id); gone {
		state = "GONE"
	} else if info != nil {
		state = info.GetState().String()
	}
	doc.Begin("")
	doc.Str("state", state)
	doc.Bool("connected", a != nil && a.Connected)
	doc.Int("max_grace_period", info.GetConfig().GetMaxGracePeriod().GetNanoseconds())
	doc.Int("notice_deadline", v.State.Deactivation(id).NoticeDeadline())
	doc.Bool("scheduled", a != nil && a.Maintenance != nil)
	doc.BeginList("remaining")
	var present []*master.Framework
	for f := range v.Frameworks(ctx, v.State.Frameworks()) {
		if running := writeRemaining(ctx, doc, v, f, id); running {
			present = append(present, f)
		}
	}
	doc.EndList()
	doc.BeginList("movers")
	for _, f := range present {
		writeMover(doc, f, id, v.State.Deactivation(id).NoticeDeadline())
	}
	doc.EndList()
	doc.End()
}

// writeMover writes how far a framework is with leaving an agent, if it's one that moves its tasks when it gets a drain's notice.
func writeMover(doc *document.Writer, f *master.Framework, agent string, deadline int64) {
	info := f.Info()
	if _, takesPart := evacuate.Reports(info); !takesPart {
		return
	}
	report, found := evacuate.Progress(info, agent, deadline)
	doc.Begin("")
	doc.Str("framework", cmp.Or(f.Name, f.ID))
	doc.Bool("connected", f.Connected)
	doc.Bool("done", found && report.Left == 0)
	doc.Int("left", int64(report.Left))
	doc.Strs("notes", report.Notes)
	doc.Str("held", report.Held)
	doc.End()
}

// writeRemaining writes the tasks and executors that a framework has on an agent. It reports whether any of them is still running.
func writeRemaining(ctx context.Context, doc *document.Writer, v *view.Viewer, f *master.Framework, agent string) (running bool) {
	write := func(kind, id string, ended bool) {
		running = running || !ended
		doc.Begin("")
		doc.Str("kind", kind)
		doc.Str("id", id)
		doc.Bool("ended", ended)
		doc.Str("framework", cmp.Or(f.Name, f.ID))
		doc.Str("framework_id", f.ID)
		doc.Str("principal", f.Principal)
		doc.End()
	}
	var here []*master.Task
	for t := range v.State.Tasks(f.ID) {
		if t.Agent == agent {
			here = append(here, t)
		}
	}
	for t := range v.TasksOf(ctx, f, func(string) iter.Seq[*master.Task] { return slices.Values(here) }) {
		write("task", t.ID, master.Terminal(t.State))
	}
	for e := range v.Executors(ctx, f) {
		if e.Agent == agent {
			write("executor", e.ID, false)
		}
	}
	return running
}
