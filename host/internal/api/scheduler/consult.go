package scheduler

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// reuseTime is how long a client may cache an authorization decision for a read. It's short because clients aren't told
// when the policies change.
const reuseTime = 2 * time.Second

// Consult serves remoteauth.AuthorizePath, which returns authorization decisions. It changes nothing, so it isn't audited.
func (e *Endpoint) Consult(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	var q remoteauth.EncodedQuestion
	done, err := endpoint.ReadJSON(r, remoteauth.MaxQuestion, &q)
	if err != nil {
		return err
	}
	defer done()
	if q.Subject != nil && who.Claims[team.SchedulerClaim] != "true" {
		return endpoint.Errorf(http.StatusForbidden, "Only a job scheduler can ask about another subject")
	}
	ruling, err := e.consult(r.Context(), *cmp.Or(q.Subject, &who), &q)
	if down, ok := errors.AsType[*auth.UnavailableError](err); ok { // a 503 would make clients look for another leader for ten seconds
		return endpoint.Errorf(http.StatusFailedDependency, "%s", down)
	}
	if err != nil {
		return err
	}
	answer := remoteauth.Answer{GovernsJobs: ruling.Jobs == authorizer.JobsGoverned, Filter: ruling.Filter, Revision: ruling.Revision}
	if q.Subject != nil {
		logins, _ := e.Logins.Get() // if the logins document is invalid, treat it as having no users
		if u, found := logins.Users[q.Subject.Name]; found {
			answer.User = &auth.Principal{Name: q.Subject.Name, Groups: u.Groups}
		}
	}
	for _, d := range ruling.Decisions {
		answer.Decisions = append(answer.Decisions, remoteauth.Decision(d))
	}
	if q.Action.Access("") == authorizer.Read && (!e.Control.Enabled() || time.Until(ruling.ValidUntil) > reuseTime) {
		answer.CacheSeconds = reuseTime.Seconds()
	}
	w.Header().Set("Content-Type", endpoint.TypeJSON)
	return json.NewEncoder(w).Encode(answer)
}

func (e *Endpoint) consult(ctx context.Context, who auth.Principal, q *remoteauth.EncodedQuestion) (auth.Ruling, error) {
	info, _ := authorizer.ActionByName(string(q.Action))
	switch {
	case max(len(q.Objects), len(q.Tasks)) > remoteauth.MaxObjects:
		return auth.Ruling{}, endpoint.Errorf(http.StatusRequestEntityTooLarge, "A question can have %d objects or tasks", remoteauth.MaxObjects)
	case q.Action == authorizer.RunTask && (len(q.Tasks) == 0 || len(q.Objects) > 0):
		return auth.Ruling{}, endpoint.BadRequest("Expecting 'tasks' and 'framework' instead of 'objects' for run_task")
	case q.Action == authorizer.RunTask:
		return e.couldLaunch(ctx, who, q)
	case q.Action == authorizer.IssueIdentity && len(q.Tasks) == 1 && len(q.Objects) > 0:
		if err := addTask(who, q); err != nil {
			return auth.Ruling{}, err
		}
	case !info.Object.OfScheduler() && q.Action != authorizer.IssueIdentity:
		return auth.Ruling{}, endpoint.BadRequest("Expecting an action of the job scheduler, run_task or issue_identity, not '%.64s'", q.Action)
	case len(q.Tasks) > 0:
		return auth.Ruling{}, endpoint.BadRequest("Only run_task takes 'tasks', and issue_identity takes one besides its 'objects'")
	}
	if q.Action == authorizer.IssueIdentity {
		who = auth.Principal{Name: who.Name} // drop groups and claims, because the master won't know them when it signs the token
	}
	objects := make([]auth.Object, len(q.Objects))
	for i, fields := range q.Objects {
		if deeperThan(maxNesting, fields) {
			return auth.Ruling{}, endpoint.BadRequest("An object can have %d levels", maxNesting)
		}
		objects[i] = auth.Described(info.Object, fields)
	}
	return e.Control.Rule(ctx, who, q.Action, objects)
}

// maxNesting limits an object's depth. The authorizer can't decode a request with thousands of levels, and that failure
// would look like an outage.
const maxNesting = 16

func deeperThan(levels int, value any) bool {
	inner, _ := value.([]any)
	if fields, ok := value.(map[string]any); ok {
		inner = slices.Collect(maps.Values(fields))
	}
	return levels < 0 || slices.ContainsFunc(inner, func(v any) bool { return deeperThan(levels-1, v) })
}

// couldLaunch reports for each task in q whether the policies would allow it to be launched in an ACCEPT call.
func (e *Endpoint) couldLaunch(ctx context.Context, who auth.Principal, q *remoteauth.EncodedQuestion) (auth.Ruling, error) {
	tasks, err := intended(who, q)
	if err != nil {
		return auth.Ruling{}, err
	}
	v, err := e.Control.Decide(ctx, who, authorizer.RunTask, tasks.objects()...)
	if err != nil {
		return auth.Ruling{}, err
	}
	var outcome master.Call
	tasks.judge(v.Decisions, &outcome)
	v.Decisions = make([]authorizer.Decision, len(q.Tasks))
	for i := range v.Decisions {
		v.Decisions[i].Allowed = true
	}
	for _, d := range outcome.Denied {
		v.Decisions[d.Task] = authorizer.Decision{Reason: cmp.Or(v.Decisions[d.Task].Reason, d.Reason)}
	}
	return auth.Ruling{Verdict: v, Jobs: e.Control.Revision().Jobs}, nil
}

// addTask sets the "task" field of every object in q.Objects to the task that q asks about.
func addTask(who auth.Principal, q *remoteauth.EncodedQuestion) error {
	if len(q.Objects)*(len(q.Tasks[0])+len(q.Framework)+len(q.Executor)) > remoteauth.MaxQuestion {
		return endpoint.Errorf(http.StatusRequestEntityTooLarge, "Each object gets a copy of the task, and together they can have %d bytes", remoteauth.MaxQuestion)
	}
	tasks, err := intended(who, q)
	if err != nil {
		return err
	}
	fields := auth.Fields(tasks[0].task())
	for _, o := range q.Objects {
		if o != nil {
			o["task"] = fields
		}
	}
	return nil
}

// intended builds the launches that q asks about. It assumes a Linux agent. A task's role defaults to the framework's first role.
func intended(who auth.Principal, q *remoteauth.EncodedQuestion) (launchParts, error) {
	info := &mesos.FrameworkInfo{}
	if err := endpoint.DecodeJSON(q.Framework, info); err != nil {
		return nil, endpoint.BadRequest("Expecting a FrameworkInfo in 'framework': %v", err)
	}
	op, err := intendedOperation(q)
	if err != nil {
		return nil, err
	}
	call := &scheduler.Call{Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{op}}}
	if err := cmp.Or(checkFramework(call, "framework", info), bindPrincipal(who, info), checkAccept(call)); err != nil {
		return nil, err
	}
	f := auth.FrameworkOf(info)
	if len(f.Roles) == 0 {
		return nil, endpoint.BadRequest("Expecting a framework with a role")
	}
	linux := []resource.Attribute{{Name: "os", Kind: resource.AttributeText, Text: "linux"}}
	return launches(func(t *mesos.TaskInfo) *auth.Task {
		role := f.Roles[0]
		if all := t.GetResources(); len(all) > 0 {
			role = cmp.Or(all[0].GetAllocationInfo().GetRole(), role)
		}
		return &auth.Task{ID: t.GetTaskId().GetValue(), Role: role, Framework: f, AgentAttributes: linux, Info: func() *mesos.TaskInfo { return t }}
	}, call.GetAccept()), nil
}

func intendedOperation(q *remoteauth.EncodedQuestion) (*mesos.Offer_Operation, error) {
	tasks := make([]*mesos.TaskInfo, len(q.Tasks))
	for i, text := range q.Tasks {
		tasks[i] = &mesos.TaskInfo{}
		if err := endpoint.DecodeJSON(text, tasks[i]); err != nil {
			return nil, endpoint.BadRequest("Expecting a TaskInfo in 'tasks[%d]': %v", i, err)
		}
	}
	if q.Executor == nil {
		return &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH.Enum(), Launch: &mesos.Offer_Operation_Launch{TaskInfos: tasks}}, nil
	}
	group := &mesos.Offer_Operation_LaunchGroup{Executor: &mesos.ExecutorInfo{}, TaskGroup: &mesos.TaskGroupInfo{Tasks: tasks}}
	if err := endpoint.DecodeJSON(q.Executor, group.GetExecutor()); err != nil {
		return nil, endpoint.BadRequest("Expecting an ExecutorInfo in 'executor': %v", err)
	}
	return &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: group}, nil
}
