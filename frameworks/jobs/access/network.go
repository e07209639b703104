package access

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Routes and front doors affect all teams, so the right to change a job isn't enough for them. They have their own
// actions, which are denied unless a policy explicitly allows them.

// adminsOnly is the reason for denying a route or front door when the policies don't govern jobs.
const adminsOnly = "only administrators may, unless policies with `governs_jobs := true` allow it; see docs/networks.md#policies"

// routeActions has the actions that routes need. TCP routes and wildcards have separate actions, so that a rule written
// for exact hosts doesn't allow them by accident.
var routeActions = []authorizer.Action{authorizer.ClaimRoute, authorizer.ClaimTCPRoute, authorizer.ClaimWildcard}

// routesFor returns the routes of a spec that need the given action.
func routesFor(s *job.Spec, action authorizer.Action) (routes []job.Route) {
	for _, r := range s.Routes {
		switch {
		case action == authorizer.ClaimRoute && !r.IsTCP(),
			action == authorizer.ClaimTCPRoute && r.IsTCP(),
			action == authorizer.ClaimWildcard && job.IsWildcard(r.Host):
			routes = append(routes, r)
		}
	}
	return routes
}

// lacksSharedRight reports whether to deny a route or front door when the policies don't govern jobs. Normally, only
// administrators get routes and front doors. In a cluster without logins, everybody gets both. In a cluster without any
// policies, every team may claim routes, because there's no policy that could grant that right.
func (c Caller) lacksSharedRight(action authorizer.Action, s Standing, hasPolicies bool) bool {
	guarded := action == authorizer.ManageFrontDoor || slices.Contains(routeActions, action) && hasPolicies
	return guarded && c.Principal != "" && s.Membership != authorizer.MembershipAdmin
}

// sharedRights returns the extra actions that a step needs because it involves routes or a front door, with the object
// to check for each action. The stored argument is nil for a new job.
func (t *Team) sharedRights(s step, stored *job.Job) map[authorizer.Action]object {
	o, isJob := s.object.(*jobObject)
	rights := map[authorizer.Action]object{}
	for _, action := range routeActions {
		if v := s.claiming(stored); v != nil && needs(&v.Spec, action) {
			rights[action] = o
		}
	}
	switch {
	case isJob && o.version.Spec.Task.FrontDoor != nil:
		rights[authorizer.ManageFrontDoor] = o
	case stored != nil && hasFrontDoor(stored):
		rights[authorizer.ManageFrontDoor] = t.storedOrNot(stored, s.name, s.job)
	}
	return rights
}

// hasFrontDoor reports whether a job is a front door, or would become a front door again if a failed update were rolled back.
func hasFrontDoor(j *job.Job) bool {
	stable := j.Version(j.Stable)
	return j.Spec().Task.FrontDoor != nil || stable != nil && stable.Spec.Task.FrontDoor != nil
}

// decideSharedRights checks each step's sharedRights. If the caller lacks one of them, it changes the step's verdict to a denial.
func (t *Team) decideSharedRights(ctx context.Context, steps []step, all []verdict) error {
	state := t.state()
	places, objects := map[authorizer.Action][]int{}, map[authorizer.Action][]object{}
	for n, s := range steps {
		if !all[n].allowed {
			continue
		}
		for action, o := range t.sharedRights(s, state.Job(s.job)) {
			places[action], objects[action] = append(places[action], n), append(objects[action], o)
		}
	}
	for _, action := range slices.Sorted(maps.Keys(objects)) {
		verdicts, err := t.decide(ctx, action, objects[action])
		if err != nil {
			return err
		}
		for n, v := range verdicts {
			if !v.allowed {
				all[places[action][n]] = v
			}
		}
	}
	return nil
}

// networkField returns the value of a network-related field of the policies' input.
func networkField(s *job.Spec, name string) authorizer.Value {
	var texts []string
	switch name {
	case "routes":
		for _, r := range routesFor(s, authorizer.ClaimRoute) {
			texts = append(texts, r.String())
		}
	case "route_hosts":
		for _, r := range routesFor(s, authorizer.ClaimRoute) {
			texts = append(texts, r.Host)
		}
	case "route_ports":
		for _, r := range routesFor(s, authorizer.ClaimTCPRoute) {
			texts = append(texts, strconv.Itoa(r.TCPPort))
		}
	case "exposed_to":
		texts = s.Task.ExposedTo()
	case "front_door":
		if s.Task.FrontDoor != nil {
			return authorizer.BoolValue(true)
		}
	}
	return optional(distinct(texts))
}
