package authorizer

// JobRules says how far a policy decides about the job scheduler's actions. A policy that was written before these actions existed
// allows none of them, so a policy has to opt in.
type JobRules string

// The values of Revision.Jobs.
const (
	// JobsUnknown means that the plugin doesn't know the actions. It isn't asked about them.
	JobsUnknown JobRules = ""
	// JobsDenyOnly means that the plugin only applies the rules that forbid something. The caller must also belong to the team.
	JobsDenyOnly JobRules = "deny"
	// JobsGoverned means that the plugin's decision is all that counts.
	JobsGoverned JobRules = "govern"
)

// The values of the field "membership".
const (
	MembershipAdmin    = "admin"
	MembershipMember   = "member"
	MembershipBalancer = "balancer"
	MembershipMonitor  = "monitor"
)

// OfScheduler reports whether the job scheduler has the objects of this kind.
func (k Kind) OfScheduler() bool { return k == JobKind || k == SecretKind || k == SchedulerKind }
