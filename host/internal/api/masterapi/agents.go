package masterapi

import (
	"context"
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/legacy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// writeSlaves writes /slaves, or only the agent given by `slave_id`. With `refusing=true`, it has only the agents that refuse new tasks.
func writeSlaves(ctx context.Context, doc *document.Writer, v *view.Viewer, q url.Values) {
	doc.Begin("")
	only := agentFilter{id: q.Get("slave_id"), refusing: q.Get("refusing") == "true"}
	writeAgents(ctx, doc, v, only, writeAgentFull)
	doc.End()
}

// agentFilter chooses agents. The zero value matches all.
type agentFilter struct {
	id       string
	refusing bool
}

func (f agentFilter) matches(id, refusal string) bool {
	return (f.id == "" || f.id == id) && (!f.refusing || refusal != "")
}

// writeAgents writes `slaves` and `recovered_slaves`. end writes the last fields of each agent.
func writeAgents(ctx context.Context, doc *document.Writer, v *view.Viewer, only agentFilter,
	end func(context.Context, *document.Writer, *view.Viewer, *master.Agent)) {
	doc.BeginList("slaves")
	for a := range v.State.Agents() {
		if only.matches(a.ID, a.Refusal()) {
			doc.Begin("")
			writeAgentHead(ctx, doc, v, a)
			end(ctx, doc, v, a)
			doc.End()
		}
	}
	doc.EndList()
	doc.BeginList("recovered_slaves")
	for a := range v.State.RecoveredAgents() {
		if only.matches(a.ID, "") {
			doc.Proto("", a.Info())
		}
	}
	doc.EndList()
}

// writeAgentHead writes the fields that an agent has in all documents.
func writeAgentHead(ctx context.Context, doc *document.Writer, v *view.Viewer, a *master.Agent) {
	total := v.Resources(ctx, a.Total)
	doc.Str("id", a.ID)
	doc.Str("hostname", a.Hostname)
	doc.Int("port", int64(a.Port))
	legacy.Attributes(doc, a.Attributes)
	if d := a.Info().GetDomain(); d != nil {
		doc.Proto("domain", d)
	}
	doc.Str("pid", a.PID())
	doc.Num("registered_time", view.Seconds(a.RegisteredTime))
	if !a.ReregisteredTime.IsZero() {
		doc.Num("reregistered_time", view.Seconds(a.ReregisteredTime))
	}
	legacy.Resources(doc, "resources", total)
	legacy.Resources(doc, "used_resources", v.Resources(ctx, a.Used()))
	legacy.Resources(doc, "offered_resources", v.Resources(ctx, a.Offered()))
	legacy.ByRole(doc, "reserved_resources", total)
	legacy.Resources(doc, "unreserved_resources", total.Unreserved())
	doc.Bool("active", a.Active)
	doc.Bool("deactivated", a.Deactivation != nil)
	if why := a.Refusal(); why != "" {
		doc.Str("refusal", why)
	}
	if info := a.Deactivation.DrainInfo(); info != nil {
		doc.Proto("drain_info", info)
		doc.Num("estimated_drain_start_time_seconds", view.Seconds(a.Deactivation.Drain.Started))
	}
	doc.Str("version", a.Version)
	legacy.AgentCapabilities(doc, a.Capabilities)
}

func writeAgentEnd(context.Context, *document.Writer, *view.Viewer, *master.Agent) {}

// writeAgentFull writes the fields that an agent has only in /slaves.
func writeAgentFull(ctx context.Context, doc *document.Writer, v *view.Viewer, a *master.Agent) {
	total := v.Resources(ctx, a.Total)
	legacy.FullByRole(doc, "reserved_resources_full", total)
	legacy.Full(doc, "unreserved_resources_full", total.Unreserved())
	legacy.Full(doc, "used_resources_full", v.Resources(ctx, a.Used()))
	legacy.Full(doc, "offered_resources_full", v.Resources(ctx, a.Offered()))
}
