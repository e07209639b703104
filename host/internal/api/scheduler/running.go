package scheduler

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// LaunchesPath is the URL path that Endpoint.Launches serves.
const LaunchesPath = "/auth/launches"

// Launch holds the authorization requests that would be made if a running task were launched again. It's empty if the
// caller may not see the task.
type Launch struct {
	Framework string `json:"framework_id,omitempty"`
	Task      string `json:"task_id,omitempty"`
	// Entries are in the decision log's format, with every result set to allowed.
	Entries []json.RawMessage `json:"entries,omitempty"`
	// Ways lists the alternative ways to allow the launch, one per trust level. Each has the indexes of the Entries that must all be allowed.
	Ways [][]int `json:"ways,omitempty"`
}

// Launches writes one Launch per line for each task that hasn't ended. The output reveals other principals' groups and
// identity claims, so the caller needs permission to read the master's log.
func (e *Endpoint) Launches(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	ctx := r.Context()
	if _, err := e.Control.Check(ctx, who, authorizer.AccessMesosLog, auth.Cluster{}); err != nil {
		return endpoint.AccessError(err)
	}
	frameworks, err := e.Control.View(ctx, who, authorizer.ViewFramework)
	if err != nil {
		return endpoint.AccessError(err)
	}
	tasks, err := e.Control.View(ctx, who, authorizer.ViewTask)
	if err != nil {
		return endpoint.AccessError(err)
	}
	state, err := e.Changes.State()
	if err != nil {
		return err
	}
	return endpoint.Respond(w, r, "application/x-ndjson", func(w io.Writer) error {
		lines := json.NewEncoder(w)
		for f := range state.Frameworks() {
			framework := view.FrameworkObject(f)
			seen := frameworks.Allows(ctx, framework)
			for t := range state.Tasks(f.ID) {
				if master.Terminal(t.State) {
					continue
				}
				launch := Launch{}
				if o := view.TaskObject(state, t, framework); seen && tasks.Allows(ctx, o) {
					launch = e.launchOf(state, f, o, !who.IsAnonymous())
				}
				if err := lines.Encode(launch); err != nil {
					return err
				}
			}
		}
		return cmp.Or(frameworks.Err(), tasks.Err())
	})
}

// launchOf returns the authorization requests that an ACCEPT of the task would cause. Without authentication, the
// launch is anonymous, even if the framework names a principal.
func (e *Endpoint) launchOf(state *master.State, f *master.Framework, t *auth.Task, authenticated bool) Launch {
	var unknown []string
	who, subscribed := e.streams.subscriber(f.Stream)
	if !subscribed && authenticated {
		who, unknown = auth.Principal{Name: f.Principal}, []string{"/input/subject/groups", "/input/subject/claims"}
	}
	info := t.Info()
	op := &mesos.Offer_Operation{Launch: &mesos.Offer_Operation_Launch{TaskInfos: []*mesos.TaskInfo{info}}}
	if x := info.GetExecutor(); x != nil && info.GetCommand() != nil || x.GetType() == mesos.ExecutorInfo_DEFAULT {
		op.Type = mesos.Offer_Operation_LAUNCH_GROUP.Enum()
		op.LaunchGroup = &mesos.Offer_Operation_LaunchGroup{Executor: x, TaskGroup: &mesos.TaskGroupInfo{Tasks: []*mesos.TaskInfo{info}}}
		unknown = append(unknown, "/input/object/group_amounts") // the master doesn't record which tasks were in the same group
	}
	parts := launches(view.LaunchObjects(state, f, &master.Offer{Agent: t.Agent, Role: t.Role}), &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{op}})
	return Launch{Framework: f.ID, Task: t.ID, Ways: parts.ways(), Entries: entries(who, authorizer.RunTask, unknown, parts.objects()...)}
}

// LaunchesOf returns a Launch for each task or token that a question for remoteauth.AuthorizePath asks about.
func LaunchesOf(q remoteauth.EncodedQuestion) (all []Launch, _ error) {
	who := *cmp.Or(q.Subject, &auth.Anonymous)
	if q.Action == authorizer.IssueIdentity && len(q.Tasks) == 1 {
		err := addTask(who, &q)
		for _, fields := range q.Objects {
			token := auth.Described(authorizer.IdentityKind, fields)
			all = append(all, Launch{Ways: [][]int{{0}}, Entries: entries(auth.Principal{Name: who.Name}, q.Action, nil, token)})
		}
		return all, err
	}
	var unknown []string
	if q.Executor != nil {
		unknown = []string{"/input/object/group_amounts"}
	}
	for task := range slices.Chunk(q.Tasks, 1) {
		q.Tasks = task
		parts, err := intended(who, &q)
		if err != nil {
			return nil, err
		}
		all = append(all, Launch{Ways: parts.ways(), Entries: entries(who, authorizer.RunTask, unknown, parts.objects()...)})
	}
	return all, nil
}

// entries returns Launch.Entries. unknown has the JSON pointers of the fields that may be wrong.
func entries(who auth.Principal, action authorizer.Action, unknown []string, objects ...auth.Object) (all []json.RawMessage) {
	for _, o := range objects {
		entry := map[string]any{
			"timestamp": time.Now().UTC(), "input": auth.Input(who, action, o),
			"result": map[string]bool{"allowed": true}, "erased": unknown,
		}
		text, _ := json.Marshal(entry) // can't fail: only JSON types
		all = append(all, text)
	}
	return all
}

// ways computes Launch.Ways: for each trust level that the task could run at, the indexes of the objects that judge needs allowed.
func (parts launchParts) ways() (ways [][]int) {
	for way := range parts[0].possible.All {
		needed, index := []int{}, 0
		for _, p := range parts {
			for trust := range p.possible.All {
				if p.possible == runas.OnlyAsUser || !p.possible.Without(trust, p.info).Has(way) {
					needed = append(needed, index)
				}
				index++
			}
		}
		ways = append(ways, needed)
	}
	return ways
}

func (s *Streams) subscriber(id master.StreamID) (auth.Principal, bool) {
	if r := s.reconciler(id); r != nil {
		return r.who, true
	}
	return auth.Anonymous, false
}
