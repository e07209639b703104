package access

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Claims (hosts, ports and front doors) depend on the team's rights, so a job keeps its claims when its author leaves. That's
// why the scheduler also queries the policies as the team, both when a user makes a claim and when the policies change.

// askAsTeam returns an Authorize function that uses the team's own credentials.
func askAsTeam(t *scheduler.Team) Authorize {
	master := &remoteauth.Checker{Config: remoteauth.Config{Masters: t.Masters, Unavailable: job.ErrUnavailable}}
	return func(ctx context.Context, _ string, q remoteauth.Question) (remoteauth.Answer, error) {
		answer, err := master.Authorize(ctx, "", q)
		if isAboutCaller(err) { // don't wrap err, or the caller would get a 401 or similar status that is about the team's credentials
			err = fmt.Errorf("%w: ask the policies as team %s: %s", job.ErrUnavailable, t.Name, err.Error())
		}
		return answer, err
	}
}

// claimant checks a team's claims against one revision of the policies. Its methods return scheduler.ErrStale if the revision changes.
type claimant struct {
	team     *Team
	revision string
}

func newClaimant(t *scheduler.Team, revision string) claimant {
	self := Caller{Identity: remoteauth.Identity{Principal: t.Principal}}
	policies := NewPolicies(askAsTeam(t), &atomic.Int64{})
	return claimant{policies.Team(t, self, Standing{Membership: authorizer.MembershipMember}, ""), revision}
}

func (c claimant) decide(ctx context.Context, action authorizer.Action, versions ...*job.Version) ([]verdict, error) {
	objects := make([]object, len(versions))
	for n, v := range versions {
		o := c.team.proposed(v)
		o.operation, objects[n] = opRun.name, o
	}
	verdicts, err := c.team.policies.decide(ctx, c.team.caller, action, objects)
	if slices.ContainsFunc(verdicts, func(v verdict) bool { return v.revision != c.revision }) {
		return nil, scheduler.ErrStale
	}
	return verdicts, err
}

// ruling is what the policies say about a job's claims: the hosts, ports and front doors that it asks for.
type ruling struct {
	// denied maps each denied claim to the reason for the denial.
	denied map[string]string
	// frozen is set if a rule denies all changes, as in a change freeze. Such a denial isn't about claims, so it revokes no routes.
	frozen bool
}

// rule checks the claims of the given versions, and returns the rulings by job name. A job whose claims are all allowed gets no ruling.
func (c claimant) rule(ctx context.Context, versions []*job.Version) (map[string]ruling, error) {
	rulings := map[string]ruling{}
	for _, action := range append(slices.Clone(routeActions), authorizer.ManageFrontDoor) {
		asking := slices.DeleteFunc(slices.Clone(versions), func(v *job.Version) bool { return !needs(&v.Spec, action) })
		verdicts, err := c.decide(ctx, action, asking...)
		if err != nil {
			return nil, err
		}
		for n, v := range asking {
			if verdicts[n].allowed {
				continue
			}
			r, err := c.examine(ctx, action, v, verdicts[n])
			if err != nil {
				return nil, err
			}
			earlier := rulings[v.Spec.Name]
			maps.Copy(r.denied, earlier.denied)
			rulings[v.Spec.Name] = ruling{r.denied, r.frozen || earlier.frozen}
		}
	}
	return rulings, nil
}

func needs(s *job.Spec, action authorizer.Action) bool {
	return len(routesFor(s, action)) > 0 || action == authorizer.ManageFrontDoor && s.Task.FrontDoor != nil
}

// examine works out which claims caused the policies to deny the action for the version as a whole.
func (c claimant) examine(ctx context.Context, action authorizer.Action, v *job.Version, denial verdict) (ruling, error) {
	r := ruling{denied: map[string]string{}}
	general, err := c.decide(ctx, authorizer.RunJob, v)
	if err != nil {
		return r, err
	}
	if r.frozen = denial.reason != "" && denial.reason == general[0].reason; r.frozen {
		return r, nil
	}
	if action == authorizer.ManageFrontDoor {
		r.denied[job.DoorClaim] = cmp.Or(denial.reason, noRule)
		return r, nil
	}
	parts := forEachClaim(v, action)
	verdicts, err := c.decide(ctx, action, parts...)
	for n, answer := range verdicts {
		if !answer.allowed && (answer.reason == "" || answer.reason != general[0].reason) {
			r.denied[parts[n].Spec.Routes[0].Claim()] = cmp.Or(answer.reason, noRule)
		}
	}
	return r, err
}

// forEachClaim returns a copy of the version for each host or port that requires the given action. Each copy keeps only
// the routes for that host or port.
func forEachClaim(v *job.Version, action authorizer.Action) (parts []*job.Version) {
	for _, claim := range v.Spec.Claimed() {
		part := *v
		part.Spec.Routes = slices.DeleteFunc(routesFor(&v.Spec, action), func(r job.Route) bool { return r.Claim() != claim })
		if len(part.Spec.Routes) > 0 {
			parts = append(parts, &part)
		}
	}
	return parts
}

// claimGrants returns the hosts, ports and front doors that each job in an allowed request claims. It's empty if there are no policies.
func (t *Team) claimGrants(ctx context.Context, state *job.State, steps []step, verdicts []verdict) (map[string]job.ClaimGrant, error) {
	var versions []*job.Version
	var revision string
	for n, s := range steps {
		if v := s.claiming(state.Job(s.job)); v != nil && len(v.Spec.Claimed()) > 0 && verdicts[n].revision != "" {
			versions, revision = append(versions, v), verdicts[n].revision
		}
	}
	if len(versions) == 0 {
		return map[string]job.ClaimGrant{}, nil
	}
	rulings, err := newClaimant(t.team, revision).rule(ctx, versions)
	if err == nil && len(rulings) > 0 { // the team was denied a claim, so check that the caller hasn't just lost that right too
		_, err = t.allow(ctx, state, steps)
	}
	grants := map[string]job.ClaimGrant{}
	for _, v := range versions {
		exempt := slices.Collect(maps.Keys(rulings[v.Spec.Name].denied))
		grants[v.Spec.Name] = job.ClaimGrant{Made: v.Spec.Claimed(), Exempt: exempt}
	}
	return grants, err
}
