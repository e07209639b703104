package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const authorizerPause = 250 * time.Millisecond

// Authorizer checks with the configured authorizer whether tasks may run on this agent.
type Authorizer struct {
	Ctx     context.Context //nolint:containedctx // ends with the agent
	Control *auth.Control
	Tracer  *telemetry.Tracer // nil if tracing is off
	Timeout time.Duration
	// Authenticates is true if the agent has an authentication block.
	Authenticates bool
	// TaskUser and Attributes describe the agent.
	TaskUser   string
	Attributes []resource.Attribute
	Post       func(agent.Event)
	// Audit records the tasks that are refused. It may be nil.
	Audit *auth.Auditor

	// decoded limits how many tasks of each principal are checked at once, because decoding can make a task many times larger.
	decoded turn.Lines
}

// Authorize checks a task in the background, and posts agent.Authorized with the result.
func (p *Authorizer) Authorize(q agent.Authorize) {
	go func() {
		answer := agent.Authorized{Container: q.Container}
		ctx, cancel := context.WithTimeout(p.Ctx, p.Timeout)
		defer cancel()
		allowed, err := p.ask(ctx, q)
		var denied *auth.DeniedError
		switch {
		case err == nil:
			answer.Refused = q.Trusts &^ allowed
		case errors.As(err, &denied):
			answer.Denied = denied.Error()
		default:
			answer.Unavailable = err.Error()
		}
		p.Post(answer)
	}()
}

// ask returns the trust levels at which the authorizer lets a task run. It retries while the authorizer is down.
func (p *Authorizer) ask(ctx context.Context, q agent.Authorize) (runas.Trusts, error) {
	const atOnce = 16
	var down *auth.UnavailableError
	for {
		done, err := p.decoded.Take(ctx, q.Principal, atOnce)
		switch {
		case err != nil && down != nil:
			return 0, down
		case err != nil:
			return 0, fmt.Errorf("wait until the authorizer has decided about the principal's other tasks: %w", err)
		}
		allowed, err := p.askOnce(ctx, q)
		if done(); !errors.As(err, &down) || backoff.Sleep(ctx, authorizerPause) != nil {
			return allowed, err
		}
	}
}

func (p *Authorizer) askOnce(ctx context.Context, q agent.Authorize) (runas.Trusts, error) {
	framework, task := &mesos.FrameworkInfo{}, &mesos.TaskInfo{}
	if err := errors.Join(proto.Unmarshal(q.Framework, framework), proto.Unmarshal(q.Task, task)); err != nil {
		return 0, fmt.Errorf("decode task: %w", err)
	}
	ctx = p.Tracer.Resume(ctx, telemetry.SpanKey{Framework: framework.GetId().GetValue(), Task: task.GetTaskId().GetValue()})
	object := taskObject(framework, task, p.TaskUser)
	object.AgentAttributes, object.Group = p.Attributes, q.Group
	// If the agent has no authentication, anybody could claim the framework's principal, so treat the caller as anonymous.
	who := auth.Anonymous
	if p.Authenticates {
		if err := json.Unmarshal(q.Caller, &who); err != nil && len(q.Caller) > 0 {
			return 0, fmt.Errorf("decode groups and claims: %w", err)
		}
		who.Name = framework.GetPrincipal()
	}
	var objects []auth.Object
	for trust := range q.Trusts.All {
		objects = append(objects, object.With(trust))
	}
	v, err := p.Control.Decide(ctx, who, authorizer.RunTask, objects...)
	if err != nil {
		return 0, err
	}
	allowed, reason := auth.Allowed(q.Trusts, task, v.Decisions)
	if allowed == 0 {
		denied := p.Control.Deny(who, authorizer.RunTask, reason)
		if p.Audit != nil {
			what := "task " + auth.ID(object.ID) + " of framework " + auth.ID(framework.GetId().GetValue())
			p.Audit.Record(ctx, auth.Entry{Principal: who, Action: "RUN_TASK", Object: what, Denied: denied.Error(), Revision: v.Revision})
		}
		return 0, denied
	}
	return allowed, nil
}

func taskObject(f *mesos.FrameworkInfo, t *mesos.TaskInfo, agentUser string) *auth.Task {
	role := ""
	for _, r := range t.GetResources() {
		role = r.GetAllocationInfo().GetRole()
	}
	return &auth.Task{
		ID: t.GetTaskId().GetValue(), Role: role, Agent: t.GetAgentId().GetValue(), AgentUser: agentUser,
		Info: func() *mesos.TaskInfo { return t }, Framework: auth.FrameworkOf(f),
	}
}
