package access

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A head job starts and stops other jobs, its workers. It acts with the rights of the user who last ran it (its grantor), but only
// while that user still has those rights. The scheduler stores no user credentials. So to ask the masters about the grantor, it signs
// in as the shared team, using the cluster's key. For a team from a team block, it only checks that the grantor is still a member.

// absentCaller returns a Caller for asking the policies about a grantor, who didn't send the current request.
func absentCaller(t *scheduler.Team, g *job.Grantor) Caller {
	who := remoteauth.Identity{Principal: g.Principal, Groups: g.Groups, Claims: g.Claims}
	return Caller{Identity: who, team: t.Name, via: askAsTeam(t)}
}

func (c Caller) subject() *server.Principal {
	if c.via == nil {
		return nil
	}
	return &server.Principal{Name: c.Principal, Groups: c.Groups, Claims: c.Claims}
}

// userOf looks up c in the shared logins, and returns nil if there's no entry. c must come from absentCaller.
func (p *Policies) userOf(ctx context.Context, c Caller) (*server.Principal, error) {
	answer, err := p.ask(ctx, c, remoteauth.Question{Action: authorizer.ViewJob})
	return answer.User, err
}

// headGrants lets each head job that the steps run (see Spec.IsHead) act with the caller's rights. The result is keyed by job name.
func (t *Team) headGrants(ctx context.Context, steps []step) (map[string]*job.Grantor, error) {
	var g *job.Grantor
	if c := t.caller; c.Principal != "" {
		g = &job.Grantor{Principal: c.Principal, Groups: c.Groups, Claims: c.Claims, IsMember: t.standing.IsMember()}
	}
	grants := map[string]*job.Grantor{}
	for _, s := range steps {
		if v := s.running(); v != nil && v.Spec.IsHead() {
			grants[s.job] = g
		}
	}
	if len(grants) == 0 || g == nil || t.team.ID == "" {
		return grants, nil
	}
	user, err := t.policies.userOf(ctx, absentCaller(t.team, g))
	g.IsUser = user != nil && slices.Equal(user.Groups, g.Groups)
	return grants, err
}

// Head is a request from a head job (a job that starts and stops worker jobs) to perform an action on some of its workers.
type Head struct {
	Team    *scheduler.Team
	Job     *job.Job
	Workers []string
	Action  authorizer.Action
	// StandingOf returns a caller's current rights in the team.
	StandingOf func(Caller) Standing
}

// WorkersOf returns the workers on which the user who last ran h.Job may still perform h.Action. If there are none, it returns a 403.
func (p *Policies) WorkersOf(ctx context.Context, h Head) ([]string, error) {
	g := h.Job.Grantor
	if g == nil {
		return h.Workers, nil
	}
	who := absentCaller(h.Team, g)
	if h.Team.ID == "" {
		if g.IsMember && !h.StandingOf(who).IsMember() {
			return nil, h.refuse(ctx, g.Principal+" is no longer a member of the team")
		}
		return h.Workers, nil
	}
	if g.IsUser {
		user, err := p.userOf(ctx, who)
		if err != nil {
			return nil, err
		}
		if user == nil {
			return nil, h.refuse(ctx, "that user has been removed")
		}
		who.Groups = user.Groups
	}
	return h.allowedWorkers(ctx, p.Team(h.Team, who, h.StandingOf(who), g.Principal+" is no longer in the team"))
}

func (h Head) allowedWorkers(ctx context.Context, grantor *Team) ([]string, error) {
	var steps []step
	for _, worker := range h.Workers {
		steps = append(steps, grantor.grant(grantor.state(), h.Job.Name, worker, nil)...)
	}
	steps = slices.DeleteFunc(steps, func(s step) bool { return s.action != h.Action })
	verdicts, err := grantor.decideSteps(ctx, steps)
	if err != nil {
		return nil, err
	}
	workers := slices.Clone(h.Workers)
	for n, s := range steps {
		if verdicts[n].allowed {
			continue
		}
		if workers = slices.DeleteFunc(workers, func(name string) bool { return name == s.job }); len(workers) == 0 {
			return nil, h.refuse(ctx, grantor.explain(s.verb+" "+s.target, verdicts[n]))
		}
	}
	return workers, nil
}

func (h Head) refuse(ctx context.Context, why string) error {
	text := fmt.Sprintf("the token of job %s has the rights of %s, but %s; to give it yours, run `mezzo job restart %[1]s`",
		h.Job.Name, h.Job.Grantor.Principal, why)
	rest.Record(ctx, audit.Entry{Action: grantRecord, Object: jobID(h.Job.Name), Denied: text})
	return rest.NewError(http.StatusForbidden, text)
}
