package masterapi

import (
	"context"
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/about"
	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// writeState writes /state, which has everything in one document.
func (e *Endpoints) writeState(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	doc.Begin("")
	e.writeMaster(doc, v.State)
	if v.Settings(ctx) {
		e.About.WriteFlags(doc)
	}
	writeAgents(ctx, doc, v, agentFilter{}, writeAgentEnd)
	writeFrameworkLists(ctx, doc, v, "")
	for _, never := range []string{"orphan_tasks", "unregistered_frameworks"} {
		doc.Strs(never, nil)
	}
	doc.End()
}

// writeMaster writes the fields about the master itself.
func (e *Endpoints) writeMaster(doc *document.Writer, s *master.State) {
	about.WriteBuild(doc)
	leader := s.Leader()
	doc.Num("start_time", view.Seconds(leader.Started))
	doc.Num("elected_time", view.Seconds(leader.Elected))
	doc.Str("id", leader.ID)
	doc.Str("pid", leader.Info.GetPid())
	doc.Str("hostname", leader.Info.GetHostname())
	doc.BeginList("capabilities")
	for _, c := range leader.Info.GetCapabilities() {
		doc.Str("", c.GetType().String())
	}
	doc.EndList()
	if d := leader.Info.GetDomain(); d != nil {
		doc.Proto("domain", d)
	}
	writeAgentCounts(doc, s)
	if e.Cluster != "" {
		doc.Str("cluster", e.Cluster)
	}
	doc.Str("leader", leader.Info.GetPid())
	doc.Begin("leader_info")
	doc.Str("id", leader.ID)
	doc.Str("pid", leader.Info.GetPid())
	doc.Int("port", int64(leader.Info.GetPort()))
	doc.Str("hostname", leader.Info.GetHostname())
	doc.End()
	doc.Str("log_dir", e.About.LogDir())
}

func writeAgentCounts(doc *document.Writer, s *master.State) {
	var active, inactive, unreachable float64
	for a := range s.Agents() {
		if a.Active {
			active++
		} else {
			inactive++
		}
	}
	for range s.UnreachableAgents() {
		unreachable++
	}
	doc.Num("activated_slaves", active)
	doc.Num("deactivated_slaves", inactive)
	doc.Num("unreachable_slaves", unreachable)
}

// writeSummary writes /state-summary: agents and frameworks with their numbers of tasks.
func (e *Endpoints) writeSummary(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	doc.Begin("")
	doc.Str("hostname", v.State.Leader().Info.GetHostname())
	if e.Cluster != "" {
		doc.Str("cluster", e.Cluster)
	}
	tallies := countByAgent(ctx, v)
	v.Hold(ctx, tallySize*len(tallies))
	doc.BeginList("slaves")
	for a := range v.State.Agents() {
		doc.Begin("")
		writeAgentHead(ctx, doc, v, a)
		tallies[a.ID].write(doc, "framework_ids")
		doc.End()
	}
	doc.EndList()
	doc.BeginList("frameworks")
	for f, usage := range v.WithUsage(ctx, v.State.Frameworks()) {
		doc.Begin("")
		writeFrameworkHead(doc, f, usage)
		countOf(ctx, v, f).write(doc, "slave_ids")
		doc.End()
	}
	doc.EndList()
	doc.End()
}
