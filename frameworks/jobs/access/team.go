package access

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Team gives one caller access to a team for the duration of one request. It isn't safe for concurrent use.
type Team struct {
	team     *scheduler.Team
	caller   Caller
	standing Standing
	// policies is nil if the request has no team.
	policies *Policies
	// outside is the error message for a denied caller who isn't in the team.
	outside string

	// filter caches the policies' answer for the view_job action. filtered is when that answer was fetched.
	filter   remoteauth.Answer
	filtered time.Time
	// dataUsers is nil until a decision needs it.
	dataUsers dataUsers
}

// Team returns a caller's view of a team. The outside argument is the error message that tells non-members what to do.
func (p *Policies) Team(t *scheduler.Team, c Caller, s Standing, outside string) *Team {
	c.team = t.Name
	return &Team{team: t, caller: c, standing: s, policies: p, outside: outside}
}

// NoTeam returns a stand-in Team for a caller who has no team. The stand-in denies every request with the given
// message. Handlers can still run as usual, so the audit log shows what the caller tried to do.
func NoTeam(c Caller, refusal string) *Team {
	return &Team{team: &scheduler.Team{}, caller: c, outside: refusal}
}

type teamKey struct{}

// With adds a team to a request's context.
func With(ctx context.Context, t *Team) context.Context { return context.WithValue(ctx, teamKey{}, t) }

// From returns the team of a request.
func From(ctx context.Context) *Team {
	if t, ok := ctx.Value(teamKey{}).(*Team); ok {
		return t
	}
	return NoTeam(Caller{}, "the request has no team")
}

// Name returns the team's name.
func (t *Team) Name() string { return t.team.Name }

// IsOutsider reports whether the caller isn't part of the team. Only a policy rule can give an outsider rights to the team's jobs.
func (t *Team) IsOutsider() bool { return !t.standing.InTeam() }

// Waiting returns why the scheduler can't run a job's instances, or "".
func (t *Team) Waiting(j *job.Job, instances []*job.Instance) string {
	return cmp.Or(t.team.Problem(), j.Waiting, t.team.NameProblem(j.Spec(), instances))
}

func (t *Team) state() *job.State {
	if t.policies == nil {
		return job.NewState()
	}
	return t.team.State()
}

func (t *Team) decide(ctx context.Context, action authorizer.Action, objects []object) ([]verdict, error) {
	if t.policies == nil {
		return make([]verdict, len(objects)), nil
	}
	if action == authorizer.RunJob {
		return t.decideEachTask(ctx, objects)
	}
	return t.policies.decide(ctx, t.caller, action, objects)
}

// sees decides whether the caller may view each object. Unlike decide, it may return verdicts without reasons.
func (t *Team) sees(ctx context.Context, objects ...object) ([]verdict, error) {
	if t.policies == nil {
		return make([]verdict, len(objects)), nil
	}
	if time.Since(t.filtered) >= freshTime {
		answer, err := t.policies.ask(ctx, t.caller, remoteauth.Question{Action: authorizer.ViewJob})
		if err != nil {
			return nil, err
		}
		t.filter, t.filtered = answer, time.Now()
	}
	return t.policies.filter(ctx, t.caller, authorizer.ViewJob, t.filter, objects)
}

// explain returns why the caller may not do something, such as "stop job web".
func (t *Team) explain(what string, v verdict) string {
	switch {
	case t.IsOutsider() && v.reason == "":
		return t.outside
	case t.IsOutsider():
		return fmt.Sprintf("%s. The policies don't let %s %s: %s", t.outside, t.caller.Name(), what, v.reason)
	case v.reason == "" && t.team.ID != "":
		return fmt.Sprintf("%s may not %s of team %s; an administrator can give that right in teams.hcl", t.caller.Name(), what, t.Name())
	case v.reason == "":
		return fmt.Sprintf("%s may not %s of team %s", t.caller.Name(), what, t.Name())
	}
	return fmt.Sprintf("the policies don't let %s %s of team %s: %s", t.caller.Name(), what, t.Name(), v.reason)
}

// refuse writes a denial to the audit log, and returns a 403 error.
func (t *Team) refuse(ctx context.Context, action, object, what string, v verdict) error {
	text := t.explain(what, v)
	rest.Record(ctx, audit.Entry{Action: action, Object: object, Denied: text, Revision: v.revision})
	return rest.NewError(http.StatusForbidden, text)
}

// conceal returns the same error for a hidden job as for a missing job, so that the caller can't tell them apart. The error is
// normally notFound. An outsider gets a 403 error instead, unless the policies would let the outsider view a job with that name.
func (t *Team) conceal(ctx context.Context, name string, notFound error) error {
	if !t.IsOutsider() {
		return notFound
	}
	switch seen, err := t.sees(ctx, t.unstored("", name)); {
	case err != nil:
		return err
	case seen[0].allowed:
		return notFound
	}
	return rest.NewError(http.StatusForbidden, t.outside)
}

func jobID(name string) string { return "job " + audit.ID(name) }

// notFound returns the same error that the scheduler's core packages return for a job that doesn't exist.
func notFound(name string) error { return fmt.Errorf("job %.130q: %w", name, job.ErrNotFound) }
