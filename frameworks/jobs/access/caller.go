package access

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Caller is the sender of a request.
type Caller struct {
	remoteauth.Identity

	// Credentials is the value of the request's Authorization header.
	Credentials string
	// HeadOf is the job whose task token the caller used, if any. Such a job is called a head job, and may start worker jobs.
	HeadOf *job.Job

	// team is the team that the request is for, if any.
	team string
	// via asks the masters on the caller's behalf. It's set only if the scheduler doesn't have the caller's credentials.
	via Authorize
}

// Name returns the caller's name for messages.
func (c Caller) Name() string { return cmp.Or(c.Principal, "an anonymous client") }

// author returns the principal to record as the author of the caller's jobs.
func (c Caller) author() string {
	if c.HeadOf != nil {
		return c.HeadOf.Owner()
	}
	return c.Principal
}

// Standing is a caller's rights in a team, according to the configuration and the shared teams. The zero value is an outsider.
type Standing struct {
	// Membership is the value of the "membership" field in the policies' input.
	Membership string
	Viewer     bool
	// Owner is true for the team's owners and for admins. Both may change other people's personal jobs.
	Owner bool
	// Deploys has the names of the jobs that the caller may deploy. A name that ends with * is a prefix.
	Deploys []string
	// Workers lists the parameterized jobs that the caller may start. It's set only for a head job (see HeadOf), which has no other rights.
	Workers []string
}

// IsMember reports whether the caller is a member of the team, or an admin.
func (s Standing) IsMember() bool {
	return s.Membership == authorizer.MembershipMember || s.Membership == authorizer.MembershipAdmin
}

// InTeam reports whether the caller is a member, an admin, a viewer, a deployer, or a job that may start worker jobs.
func (s Standing) InTeam() bool { return s.IsMember() || s.Viewer || len(s.Deploys)+len(s.Workers) > 0 }

// Covers reports whether s gives at least the same rights as other.
func (s Standing) Covers(other Standing) bool {
	return s.IsMember() || s.Membership == other.Membership && s.Viewer == other.Viewer && slices.Equal(s.Deploys, other.Deploys)
}

// allows reports whether s permits an action. If the policies don't govern jobs, this check replaces the default allow rules.
func (s Standing) allows(action authorizer.Action, o object) bool {
	if len(s.Workers) > 0 {
		return headMay(s.Workers, action, o)
	}
	switch action {
	case authorizer.ManageScheduler:
		return s.Membership == authorizer.MembershipAdmin
	case authorizer.ViewScheduler:
		return s.Membership == authorizer.MembershipAdmin || s.Membership == authorizer.MembershipMonitor || s.IsMember() && o.Field("team").Present()
	case authorizer.ViewJobEndpoints:
		return s.IsMember() || s.Viewer || s.Membership == authorizer.MembershipBalancer
	case authorizer.ViewJob:
		return s.IsMember() || s.Viewer || s.deploys(o)
	case authorizer.RunJob, authorizer.ScaleJob, authorizer.PromoteJob, authorizer.ClaimRoute, authorizer.ClaimTCPRoute, authorizer.ClaimWildcard:
		return s.IsMember() || s.deploys(o)
	}
	return s.IsMember()
}

func (s Standing) deploys(o object) bool {
	name := o.Field("name").Text()
	return name != "" && slices.ContainsFunc(s.Deploys, func(pattern string) bool { return team.MatchesJob(pattern, name) })
}
