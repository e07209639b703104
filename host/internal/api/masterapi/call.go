package masterapi

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	state "github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// call is something that clients can read or change.
type call struct {
	// kind is the type of the call in the operator API. It is UNKNOWN if there is only an older endpoint.
	kind master.Call_Type
	// needs is the field that the call must have besides its type, if any.
	needs endpoint.Name
	// path is the older endpoint for the same, if any.
	path string
	// method is set if the endpoint has this call only for one HTTP method. If the call changes something, body is the field of the call
	// that requests contain as JSON, such as stop_maintenance.machines.
	method, body string
	// action is what the caller must be allowed to do if the call changes something. Calls that read check themselves what
	// the caller may see.
	action authorizer.Action

	// A call either fills a small response, lists a large one, or changes something.
	fill   func(*http.Request, auth.Principal, *master.Response) error
	list   func(context.Context, *view.Viewer) endpoint.Part
	change func(*state.State, *master.Call) (*target, error)
	// stream writes events instead.
	stream func(http.ResponseWriter, *http.Request, auth.Principal, endpoint.Media) error

	// write answers a call that isn't about the cluster's state.
	write func(http.ResponseWriter, *http.Request, auth.Principal, *master.Call, endpoint.Media) error
	// The older endpoint writes a JSON document, or changes something with the parameters of a form.
	document func(context.Context, *document.Writer, *view.Viewer, url.Values)
	form     func(*state.State, url.Values) (*target, error)
	// status is the response to a change that has been accepted, if it isn't 200.
	status int
}

// class returns the call's class at the gate. Changes begin as reads; see carryOut. A health check doesn't wait behind reads.
func (c call) class() admit.Class {
	switch {
	case c.stream != nil:
		return admit.Streams
	case c.kind == master.Call_SET_LOGGING_LEVEL:
		return admit.Changes
	case c.kind == master.Call_GET_HEALTH:
		return admit.Agents
	}
	return admit.Reads
}

// table returns all calls that this release implements.
func (e *Endpoints) table() []call {
	return slices.Concat([]call{
		{kind: master.Call_GET_HEALTH, fill: e.health},
		{kind: master.Call_GET_VERSION, fill: e.version},
		{kind: master.Call_GET_METRICS, needs: "get_metrics", write: e.metrics},
		{kind: master.Call_GET_FLAGS, fill: e.flags},
		{kind: master.Call_GET_MASTER, fill: e.master},
		{kind: master.Call_GET_STATE, path: "/state", list: listState, document: e.writeState},
		{path: "/state-summary", document: e.writeSummary},
		{kind: master.Call_GET_AGENTS, path: "/slaves", list: listAgents, document: writeSlaves},
		{kind: master.Call_GET_FRAMEWORKS, path: "/frameworks", list: listFrameworks, document: writeFrameworks},
		{kind: master.Call_GET_EXECUTORS, list: listExecutors},
		{kind: master.Call_GET_TASKS, path: "/tasks", list: listTasks, document: writeTasks},
		{path: "/orphans", document: writeOrphans},
		{kind: master.Call_SUBSCRIBE, stream: e.subscribe},
		{kind: master.Call_GET_OPERATIONS, list: listOperations},
		{kind: master.Call_GET_ROLES, path: "/roles", list: listRoles, document: writeRoles},
	}, changes, drainCalls, maintenanceCalls(), quotaCalls, e.weightCalls(), e.logCalls())
}

// find returns the call with the given type. If there is none, the result can't be called.
func (e *Endpoints) find(kind master.Call_Type) call {
	i := slices.IndexFunc(e.calls, func(c call) bool { return c.kind == kind && kind != master.Call_UNKNOWN })
	if i < 0 {
		return call{}
	}
	return e.calls[i]
}

func (e *Endpoints) health(_ *http.Request, _ auth.Principal, r *master.Response) error {
	r.GetHealth = &master.Response_GetHealth{Healthy: proto.Bool(e.About.Healthy())}
	return nil
}

func (e *Endpoints) version(_ *http.Request, _ auth.Principal, r *master.Response) error {
	r.GetVersion = &master.Response_GetVersion{VersionInfo: e.About.Build()}
	return nil
}

func (e *Endpoints) metrics(w http.ResponseWriter, r *http.Request, who auth.Principal, _ *master.Call, media endpoint.Media) error {
	return e.About.WriteMetrics(w, r, who, media, &master.Response{Type: master.Response_GET_METRICS.Enum()})
}

func (e *Endpoints) flags(q *http.Request, who auth.Principal, r *master.Response) error {
	all, err := e.About.FlagMessages(q.Context(), who)
	r.GetFlags = &master.Response_GetFlags{Flags: all}
	return err
}

func (e *Endpoints) master(_ *http.Request, _ auth.Principal, r *master.Response) error {
	s, err := e.Changes.State()
	if err != nil {
		return err
	}
	leader := s.Leader()
	r.GetMaster = &master.Response_GetMaster{
		MasterInfo: leader.Info, StartTime: proto.Float64(view.Seconds(leader.Started)),
		ElectedTime: proto.Float64(view.Seconds(leader.Elected)),
	}
	return nil
}
