package agentapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// call is something that clients can read.
type call struct {
	// kind is the type of the call in the operator API. It is UNKNOWN if there is only an older endpoint.
	kind agent.Call_Type
	// needs is the field that the call must have besides its type, if any.
	needs endpoint.Name
	// path is the older endpoint for the same, if any, and older answers it.
	path  string
	older endpoint.Handler

	// A call fills a small response, lists a large one, or writes the response itself. This release doesn't implement
	// calls without any of these.
	fill  func(*http.Request, auth.Principal, *agent.Call, *agent.Response) error
	list  func(context.Context, *viewer) endpoint.Part
	write func(http.ResponseWriter, *http.Request, auth.Principal, *agent.Call, endpoint.Media) error
	// consume answers a call whose request is a stream of messages.
	consume func(http.ResponseWriter, *http.Request, auth.Principal, *agent.Call, *callStream) error

	// class is the call's class at the gate. Calls that take no time have none: they stay where short calls enter.
	class admit.Class
	// streamsResponse is set if the response is a stream of messages.
	streamsResponse bool
	// executors is set if executors can make the call with their tokens.
	executors bool
}

// table returns all calls.
func (e *Endpoints) table() []call {
	return []call{
		{kind: agent.Call_GET_HEALTH, fill: e.health},
		{kind: agent.Call_GET_VERSION, fill: e.version},
		{kind: agent.Call_GET_METRICS, class: admit.Reads, needs: "get_metrics", write: e.metrics},
		{kind: agent.Call_GET_FLAGS, fill: e.flags},
		{kind: agent.Call_GET_LOGGING_LEVEL, fill: e.loggingLevel},
		{kind: agent.Call_SET_LOGGING_LEVEL, class: admit.Changes, needs: "set_logging_level", write: e.setLoggingLevel},
		{kind: agent.Call_GET_AGENT, fill: e.agent},
		{kind: agent.Call_GET_STATE, class: admit.Reads, path: "/state", list: listState, older: e.state},
		{kind: agent.Call_GET_OPERATIONS, class: admit.Reads, write: e.operations},
		{kind: agent.Call_GET_TASKS, class: admit.Reads, list: listTasks},
		{kind: agent.Call_GET_EXECUTORS, class: admit.Reads, list: listExecutors},
		{kind: agent.Call_GET_FRAMEWORKS, class: admit.Reads, list: listFrameworks},
		{kind: agent.Call_GET_CONTAINERS, class: admit.Reads, path: "/containers", write: e.getContainers, older: e.containers},
		{path: "/monitor/statistics", older: e.statistics},
		{path: "/containerizer/debug", older: e.pending},
		{kind: agent.Call_LIST_FILES, class: admit.Reads, needs: "list_files", path: "/files/browse", write: e.listFiles, older: e.browse},
		{kind: agent.Call_READ_FILE, class: admit.Reads, needs: "read_file", path: "/files/read", fill: e.readFile, older: e.files().Read},
		{path: "/files/download", older: e.files().Download},
		{path: "/files/search", older: e.search},
		{path: "/files/debug", older: e.debug},
		{kind: agent.Call_PRUNE_IMAGES, class: admit.Changes, write: e.pruneImages},
	}
}

// find returns the call with the given type. If there is none, the result can't be called.
func (e *Endpoints) find(kind agent.Call_Type) call {
	i := slices.IndexFunc(e.calls, func(c call) bool { return c.kind == kind && kind != agent.Call_UNKNOWN })
	if i < 0 {
		return call{kind: kind}
	}
	return e.calls[i]
}

// operator answers a call of the operator API. It answers 501 to calls that this release doesn't implement.
func (e *Endpoints) operator(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	message, rest, done, err := e.readCall(w, r, who)
	if err != nil {
		return err
	}
	defer done()
	c := e.find(message.GetType())
	if err := endpoint.Require(message, "type", c.needs); err != nil {
		return err
	}
	audit.NameAction(r.Context(), c.kind.String())
	dropOtherFields(message)
	media, err := acceptMedia(r, c)
	if err != nil {
		return err
	}
	if who.Executor != "" && !c.executors {
		return endpoint.Errorf(http.StatusForbidden, "An executor's token is only for the containers nested in its own, not for %s", c.kind)
	}
	if err := endpoint.Enter(r.Context(), c.class); err != nil {
		return err
	}
	response := &agent.Response{Type: agent.Response_Type(agent.Response_Type_value[message.GetType().String()]).Enum()}
	switch {
	case c.fill != nil:
		if err := c.fill(r, who, message, response); err != nil {
			return err
		}
		return endpoint.Message(w, r, media, response)
	case c.list != nil:
		v, done, err := e.viewer(r.Context(), who)
		if err != nil {
			return err
		}
		defer done()
		return endpoint.Large(w, r, media, response, c.list(r.Context(), v), v.Err)
	case c.consume != nil:
		return c.consume(w, r, who, message, rest)
	case c.write != nil:
		return c.write(w, r, who, message, media)
	}
	return endpoint.Errorf(http.StatusNotImplemented, "This release does not implement %s", message.GetType())
}

// dropOtherFields clears the fields that belong to other types of calls. Otherwise, they'd stay in memory while the call waits.
func dropOtherFields(c *agent.Call) {
	m := c.ProtoReflect()
	for field := range m.Range {
		if name := string(field.Name()); name != "type" && !strings.EqualFold(name, c.GetType().String()) {
			m.Clear(field)
		}
	}
}

func (e *Endpoints) health(_ *http.Request, _ auth.Principal, _ *agent.Call, r *agent.Response) error {
	r.GetHealth = &agent.Response_GetHealth{Healthy: proto.Bool(e.About.Healthy())}
	return nil
}

func (e *Endpoints) version(_ *http.Request, _ auth.Principal, _ *agent.Call, r *agent.Response) error {
	r.GetVersion = &agent.Response_GetVersion{VersionInfo: e.About.Build()}
	return nil
}

func (e *Endpoints) metrics(w http.ResponseWriter, r *http.Request, who auth.Principal, _ *agent.Call, media endpoint.Media) error {
	return e.About.WriteMetrics(w, r, who, media, &agent.Response{Type: agent.Response_GET_METRICS.Enum()})
}

func (e *Endpoints) flags(q *http.Request, who auth.Principal, _ *agent.Call, r *agent.Response) error {
	all, err := e.About.FlagMessages(q.Context(), who)
	r.GetFlags = &agent.Response_GetFlags{Flags: all}
	return err
}

func (e *Endpoints) agent(_ *http.Request, _ auth.Principal, _ *agent.Call, r *agent.Response) error {
	s, err := e.currentState()
	if err != nil {
		return err
	}
	r.GetAgent = &agent.Response_GetAgent{AgentInfo: s.Info}
	if d := s.Drain; d != nil {
		r.GetAgent.DrainConfig, r.GetAgent.EstimatedDrainStartTime = d.Config, &mesos.TimeInfo{Nanoseconds: proto.Int64(d.Started.UnixNano())}
	}
	return nil
}

func (e *Endpoints) readFile(q *http.Request, who auth.Principal, c *agent.Call, r *agent.Response) error {
	file := c.GetReadFile()
	data, size, err := e.files().ReadFile(q, who, file.GetPath(), file.GetOffset(), file.Length)
	r.ReadFile = &agent.Response_ReadFile{Size: &size, Data: data}
	return err
}
