package masterapi

import (
	"context"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/legacy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func listExecutors(ctx context.Context, v *view.Viewer) endpoint.Part {
	each := func(yield func(proto.Message) bool) {
		for f := range v.Frameworks(ctx, v.State.Frameworks()) {
			for e := range v.Executors(ctx, f) {
				if !yield(&operator.Response_GetExecutors_Executor{ExecutorInfo: e.Info(), AgentId: &mesos.AgentID{Value: &e.Agent}}) {
					return
				}
			}
		}
	}
	return endpoint.Part{Name: "get_executors", Lists: []endpoint.List{{Name: "executors", Each: each}}}
}

// writeExecutors writes a framework's `executors`.
func writeExecutors(doc *document.Writer, all iter.Seq[*master.Executor]) {
	doc.BeginList("executors")
	for e := range all {
		info := e.Info()
		doc.Begin("")
		doc.Str("executor_id", e.ID)
		doc.Str("name", info.GetName())
		doc.Str("framework_id", e.Framework)
		writeCommand(doc, info.GetCommand())
		legacy.Resources(doc, "resources", e.Resources)
		for r := range e.Resources.All() {
			doc.Str("role", r.Role)
			break
		}
		legacy.Labels(doc, info.GetLabels())
		if info.Type != nil {
			doc.Str("type", info.GetType().String())
		}
		doc.Str("slave_id", e.Agent)
		doc.End()
	}
	doc.EndList()
}

func writeCommand(doc *document.Writer, c *mesos.CommandInfo) {
	doc.Begin("command")
	if c != nil {
		doc.Bool("shell", c.GetShell())
		doc.Str("value", c.GetValue())
	}
	doc.Strs("argv", c.GetArguments())
	if c.GetEnvironment() != nil {
		doc.Proto("environment", c.GetEnvironment())
	}
	doc.BeginList("uris")
	for _, u := range c.GetUris() {
		doc.Begin("")
		doc.Str("value", u.GetValue())
		doc.Bool("executable", u.GetExecutable())
		doc.End()
	}
	doc.EndList()
	doc.End()
}
