package authorizer

// JobRules says how much control a policy has over the job scheduler's actions. A policy that predates these actions
// would deny all of them, so policies have to opt in.
type JobRules string

// The values of Revision.Jobs.
const (
	// JobsUnknown means that the plugin doesn't know the actions. It isn't asked about them.
	JobsUnknown JobRules = ""
	// JobsDenyOnly means that the plugin only applies the rules that forbid something. The caller must also belong to the team.
	JobsDenyOnly JobRules = "deny"
	// JobsGoverned means that the plugin alone decides.
	JobsGoverned JobRules = "govern"
)

// The values of the field "membership".
const (
	MembershipAdmin    = "admin"
	MembershipMember   = "member"
	MembershipBalancer = "balancer"
	MembershipMonitor  = "monitor"
)

// OfScheduler reports whether objects of this kind belong to the job scheduler.
func (k Kind) OfScheduler() bool { return k == JobKind || k == SecretKind || k == SchedulerKind }
