package remoteauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// AuthorizePath is the master's endpoint for authorization decisions about the caller.
	AuthorizePath = "/authorize"
	// MaxObjects limits the number of objects or tasks in a Question. MaxQuestion limits its size in bytes.
	MaxObjects  = 1000
	MaxQuestion = 4 << 20

	authorizeTime = 8 * time.Second
)

// Question asks whether the caller may perform an action. If Objects and Tasks are both empty, it asks for Answer.Filter instead.
type Question struct {
	Action authorizer.Action
	// Objects are the action's targets. Their fields depend on the kind of action.
	Objects []map[string]any
	// For run_task, set Tasks and Framework instead of Objects. If Executor is set too, the tasks form a task group.
	// For issue_identity, set Objects, and optionally one task in Tasks. That task becomes each object's "task" field.
	Tasks     []*mesos.TaskInfo
	Framework *mesos.FrameworkInfo
	Executor  *mesos.ExecutorInfo
	// Subject is the principal to ask about instead of the caller. Only a job scheduler with the cluster's key can set it.
	Subject *server.Principal
}

// EncodedQuestion is the body of a request to AuthorizePath. The protobuf messages in it use Mesos's JSON format.
type EncodedQuestion struct {
	Action    authorizer.Action `json:"action"`
	Objects   []map[string]any  `json:"objects,omitempty"`
	Tasks     []json.RawMessage `json:"tasks,omitempty"`
	Framework json.RawMessage   `json:"framework,omitempty"`
	Executor  json.RawMessage   `json:"executor,omitempty"`
	Subject   *server.Principal `json:"subject,omitempty"`
}

// MarshalJSON encodes q as an EncodedQuestion.
func (q Question) MarshalJSON() ([]byte, error) {
	var failed error
	encode := func(m proto.Message) json.RawMessage {
		if !m.ProtoReflect().IsValid() {
			return nil
		}
		text, err := mesosjson.Marshal(m)
		failed = cmp.Or(failed, err)
		return text
	}
	out := EncodedQuestion{Action: q.Action, Objects: q.Objects, Framework: encode(q.Framework), Executor: encode(q.Executor)}
	out.Subject = q.Subject
	for _, task := range q.Tasks {
		task = proto.CloneOf(task)
		task.AgentId = &mesos.AgentID{Value: new("")} // Mesos requires the field, but no agent has been chosen yet
		out.Tasks = append(out.Tasks, encode(task))
	}
	if failed != nil {
		return nil, failed
	}
	return json.Marshal(out)
}

// Answer is what the policies say to a Question.
type Answer struct {
	// GovernsJobs is set if the policies alone authorize the job scheduler's actions. If it's false, "allowed" just
	// means that no rule denies the action, and the caller must also be a member of the team.
	GovernsJobs bool `json:"governs_jobs"`
	// Decisions has one decision for each object or task.
	Decisions []Decision `json:"decisions,omitempty"`
	// Filter is a predicate that matches the allowed objects. It's nil if the policies can't be expressed as a
	// predicate, and the caller must then ask about each object.
	Filter *authorizer.Predicate `json:"filter,omitempty"`
	// Revision is the revision of the policies. It's empty if the master has no authorizer.
	Revision string `json:"revision,omitempty"`
	// User is the current entry for Question.Subject in the shared logins, if there is one.
	User *server.Principal `json:"user,omitempty"`
	// CacheSeconds is how long the answer may be used again for the same credentials and question.
	CacheSeconds float64 `json:"cache_seconds"`
}

// Decision is the authorization decision for one object.
type Decision struct {
	Allowed bool   `json:"allowed"`
	Reason  string `json:"reason,omitempty"`
}

// Authorize asks the master what the policies allow for the given Authorization header. It caches nothing. If the master refuses the
// request, the error has the master's HTTP status. If no master decides, it wraps Config.Unavailable.
func (c *Checker) Authorize(ctx context.Context, credentials string, q Question) (Answer, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return Answer{}, fmt.Errorf("encode the question about %s: %w", q.Action, err)
	}
	ctx, cancel := context.WithTimeout(ctx, authorizeTime)
	defer cancel()
	header := http.Header{"Content-Type": {"application/json"}, "X-Requested-With": {"mezzo"}}
	body, err = c.askLeader(ctx, credentials, leader.Request{Method: http.MethodPost, Path: AuthorizePath, Header: header, Body: body})
	var answer Answer
	if err == nil {
		err = json.Unmarshal(body, &answer)
	}
	if want := cmp.Or(len(q.Objects), len(q.Tasks)); err == nil && len(answer.Decisions) != want {
		err = fmt.Errorf("got %d decisions, want %d", len(answer.Decisions), want)
	}
	if err != nil {
		return Answer{}, c.undecided(err)
	}
	return answer, nil
}

// askLeader sends a request to the leading master, and returns its answer.
func (c *Checker) askLeader(ctx context.Context, credentials string, request leader.Request) ([]byte, error) {
	response, err := c.sendAs(ctx, credentials, request)
	if err != nil {
		return nil, err
	}
	return leader.Read(response)
}

func (c *Checker) undecided(err error) error {
	var refusal *leader.StatusError
	switch {
	case !errors.As(err, &refusal) || refusal.Status >= http.StatusInternalServerError || refusal.Status == http.StatusFailedDependency:
		return fmt.Errorf("%w: no master can ask the policies: %w", c.Unavailable, err)
	case refusal.Status == http.StatusNotFound: // don't pass the status on: clients would conclude that their job doesn't exist
		return fmt.Errorf("%w: the master, or a proxy in front of it, doesn't serve %s", c.Unavailable, AuthorizePath)
	default:
		return server.NewError(refusal.Status, refusal.Text)
	}
}
