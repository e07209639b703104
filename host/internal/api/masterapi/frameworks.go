package masterapi

import (
	"context"
	"iter"
	"net/url"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/legacy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// writeFrameworks writes /frameworks, or only the framework given by `framework_id`.
func writeFrameworks(ctx context.Context, doc *document.Writer, v *view.Viewer, q url.Values) {
	doc.Begin("")
	writeFrameworkLists(ctx, doc, v, q.Get("framework_id"))
	doc.Strs("unregistered_frameworks", nil)
	doc.End()
}

// writeFrameworkLists writes `frameworks` and `completed_frameworks`. If only isn't empty, it writes only the framework
// with that ID.
func writeFrameworkLists(ctx context.Context, doc *document.Writer, v *view.Viewer, only string) {
	for _, list := range []struct {
		name string
		all  iter.Seq[*master.Framework]
	}{{"frameworks", v.State.Frameworks()}, {"completed_frameworks", v.State.CompletedFrameworks()}} {
		doc.BeginList(list.name)
		for f, usage := range v.WithUsage(ctx, withID(only, list.all)) {
			writeFramework(ctx, doc, v, f, usage)
		}
		doc.EndList()
	}
}

// withID yields the framework with the given ID, or all if it is empty.
func withID(id string, all iter.Seq[*master.Framework]) iter.Seq[*master.Framework] {
	return func(yield func(*master.Framework) bool) {
		for f := range all {
			if (id == "" || id == f.ID) && !yield(f) {
				return
			}
		}
	}
}

// writeFrameworkHead writes the fields that a framework has in all documents. It omits `pid`, which a framework that
// uses HTTP doesn't have: some clients reject an empty one.
func writeFrameworkHead(doc *document.Writer, f *master.Framework, usage *view.Usage) {
	info := f.Info()
	doc.Str("id", f.ID)
	doc.Str("name", f.Name)
	legacy.Resources(doc, "used_resources", usage.Used)
	legacy.Resources(doc, "offered_resources", usage.Offered)
	doc.BeginList("capabilities")
	for _, c := range info.GetCapabilities() {
		doc.Str("", c.GetType().String())
	}
	doc.EndList()
	doc.Str("hostname", info.GetHostname())
	doc.Str("webui_url", info.GetWebuiUrl())
	doc.Bool("active", f.Active)
	doc.Bool("connected", f.Connected)
	doc.Bool("recovered", f.Recovered)
}

func writeFramework(ctx context.Context, doc *document.Writer, v *view.Viewer, f *master.Framework, usage *view.Usage) {
	info := f.Info()
	doc.Begin("")
	writeFrameworkHead(doc, f, usage)
	doc.Str("user", f.User)
	doc.Num("failover_timeout", info.GetFailoverTimeout())
	doc.Bool("checkpoint", f.Checkpoint)
	doc.Num("registered_time", view.Seconds(f.RegisteredTime))
	doc.Num("unregistered_time", view.Seconds(f.UnregisteredTime))
	if f.Principal != "" {
		doc.Str("principal", f.Principal)
	}
	all, err := usage.Used.Add(usage.Offered)
	if err != nil { // the sum over all agents overflows
		all = usage.Used
	}
	legacy.Resources(doc, "resources", all)
	if !f.ReregisteredTime.IsZero() {
		doc.Num("reregistered_time", view.Seconds(f.ReregisteredTime))
	}
	legacy.FrameworkRoles(doc, info)
	writeTaskList(doc, "tasks", v.TasksOf(ctx, f, v.State.Tasks))
	writeTaskList(doc, "unreachable_tasks", v.TasksOf(ctx, f, v.State.UnreachableTasks))
	writeTaskList(doc, "completed_tasks", v.TasksOf(ctx, f, v.State.CompletedTasks))
	writeOffers(doc, usage.Offers)
	writeExecutors(doc, v.Executors(ctx, f))
	legacy.Labels(doc, info.GetLabels())
	writeConstraints(doc, f)
	doc.End()
}

func writeConstraints(doc *document.Writer, f *master.Framework) {
	if f.Constraints != nil {
		doc.Proto("offer_constraints", f.Constraints)
		return
	}
	doc.Begin("offer_constraints")
	doc.End()
}

func writeOffers(doc *document.Writer, offers []*master.Offer) {
	doc.BeginList("offers")
	for _, o := range offers {
		doc.Begin("")
		doc.Str("id", o.ID)
		doc.Str("framework_id", o.Framework)
		doc.Proto("allocation_info", &mesos.Resource_AllocationInfo{Role: &o.Role})
		doc.Str("slave_id", o.Agent)
		legacy.Resources(doc, "resources", o.Resources)
		doc.End()
	}
	doc.EndList()
}
