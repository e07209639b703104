package agentapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/about"
	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/legacy"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// state answers /state, which has everything in one document.
func (e *Endpoints) state(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	v, done, err := e.viewer(r.Context(), who)
	if err != nil {
		return err
	}
	defer done()
	flags, err := e.About.FlagsVisible(r.Context(), who)
	if err != nil {
		return endpoint.AccessError(err)
	}
	roles, err := e.Control.View(r.Context(), who, authorizer.ViewRole)
	if err != nil {
		return endpoint.AccessError(err)
	}
	return endpoint.DocumentOrError(w, r, func(doc *document.Writer) error {
		doc.Begin("")
		e.writeAgent(doc, v.state, ofVisibleRoles(r.Context(), roles))
		if err := e.writeProviders(r.Context(), doc, who, v.state); err != nil {
			return err
		}
		if flags {
			e.About.WriteFlags(doc)
		}
		writeFrameworks(r.Context(), doc, v)
		doc.End()
		return cmp.Or(v.Err(), roles.Err())
	})
}

// ofVisibleRoles returns a filter for the resources that aren't reserved for a hidden role. It asks once about each role.
func ofVisibleRoles(ctx context.Context, roles *auth.View) func(resource.Resource) bool {
	decided := map[string]bool{}
	hidden := func(r resource.Reservation) bool {
		if _, known := decided[r.Role]; !known {
			decided[r.Role] = roles.Allows(ctx, &auth.Role{Name: r.Role})
		}
		return !decided[r.Role]
	}
	return func(r resource.Resource) bool { return !slices.ContainsFunc(r.Reservations, hidden) }
}

// writeAgent writes the fields about the agent itself.
func (e *Endpoints) writeAgent(doc *document.Writer, s *agent.State, visible func(resource.Resource) bool) {
	about.WriteBuild(doc)
	doc.Num("start_time", float64(s.Started.UnixMicro())/1e6)
	doc.Str("id", s.AgentID)
	doc.Str("pid", "slave(1)@"+s.Address)
	doc.Str("hostname", s.Info.GetHostname())
	legacy.AgentCapabilities(doc, s.Capabilities)
	if d := s.Drain; d != nil {
		doc.Proto("drain_config", d.Config)
		doc.Num("estimated_drain_start_time_seconds", float64(d.Started.UnixMicro())/1e6)
	}
	if d := s.Info.GetDomain(); d != nil {
		doc.Proto("domain", d)
	}
	writeResources(doc, s, visible)
	attributes, err := wire.AttributesFromMesos(s.Info.GetAttributes())
	if err == nil { // always true: the agent has validated its own attributes
		legacy.Attributes(doc, attributes)
	}
	doc.Str("master_hostname", s.Master.GetHostname())
	doc.Str("log_dir", e.About.LogDir())
}

// writeResources lists only the visible reservations. As in Mesos, the total includes the others.
func writeResources(doc *document.Writer, s *agent.State, visible func(resource.Resource) bool) {
	seen := s.Total.Filter(visible)
	legacy.Resources(doc, "resources", s.Total)
	legacy.ByRole(doc, "reserved_resources", seen)
	legacy.Resources(doc, "unreserved_resources", s.Total.Unreserved())
	legacy.FullByRole(doc, "reserved_resources_full", seen)
	legacy.Full(doc, "unreserved_resources_full", s.Total.Unreserved())
	legacy.ByRole(doc, "reserved_resources_allocated", s.Used.Filter(visible))
	legacy.Resources(doc, "unreserved_resources_allocated", s.Used.Unreserved())
}

// writeFrameworks writes `frameworks` and `completed_frameworks`.
func writeFrameworks(ctx context.Context, doc *document.Writer, v *viewer) {
	doc.BeginList("frameworks")
	for f := range v.state.Frameworks() {
		writeFramework(ctx, doc, v, f)
	}
	doc.EndList()
	doc.BeginList("completed_frameworks")
	for _, f := range v.state.CompletedFrameworks() {
		writeFramework(ctx, doc, v, f)
	}
	doc.EndList()
}

func writeFramework(ctx context.Context, doc *document.Writer, v *viewer, one *agent.Framework) {
	f := v.framework(ctx, one)
	if f == nil {
		return
	}
	doc.Begin("")
	doc.Str("id", f.ID)
	doc.Str("name", f.info.GetName())
	doc.Str("user", f.info.GetUser())
	doc.Num("failover_timeout", f.info.GetFailoverTimeout())
	doc.Bool("checkpoint", f.info.GetCheckpoint())
	doc.Str("hostname", f.info.GetHostname())
	if p := f.info.GetPrincipal(); p != "" {
		doc.Str("principal", p)
	}
	legacy.FrameworkRoles(doc, f.info)
	doc.BeginList("executors")
	for x := range f.Executors() {
		writeExecutor(ctx, doc, v, f, x)
	}
	doc.EndList()
	doc.BeginList("completed_executors")
	for _, x := range f.Completed {
		writeExecutor(ctx, doc, v, f, x)
	}
	doc.EndList()
	doc.End()
}

func writeExecutor(ctx context.Context, doc *document.Writer, v *viewer, f *framework, x *agent.Executor) {
	if !v.executor(ctx, f, x) {
		return
	}
	doc.Begin("")
	doc.Str("id", x.ID)
	doc.Str("name", x.Name)
	doc.Str("source", x.Source)
	doc.Str("container", x.Container)
	doc.Str("directory", x.Directory)
	legacy.Resources(doc, "resources", withTasks(x))
	doc.Str("role", x.Role)
	legacy.Labels(doc, x.Labels)
	if info := x.Message(); info.Type != nil {
		doc.Str("type", info.GetType().String())
	}
	writeTasks(ctx, doc, v, f, "tasks", x.Tasks)
	writeTasks(ctx, doc, v, f, "queued_tasks", x.Queued)
	writeTasks(ctx, doc, v, f, "completed_tasks", x.Terminated, x.Completed)
	doc.End()
}

// withTasks returns the resources of an executor and its tasks together.
func withTasks(x *agent.Executor) resource.Resources {
	all := x.Resources
	for _, t := range append(append([]*agent.Task(nil), x.Queued...), x.Tasks...) {
		if sum, err := all.Add(t.Resources); err == nil { // always true: the agent has enough for all of them
			all = sum
		}
	}
	return all
}

func writeTasks(ctx context.Context, doc *document.Writer, v *viewer, f *framework, key string, lists ...[]*agent.Task) {
	doc.BeginList(key)
	for _, all := range lists {
		for t := range v.tasks(ctx, f, all) {
			legacy.Task(doc, t.Task, t.resources)
		}
	}
	doc.EndList()
}
