package authorizer

// JobRules says how much control a policy has over the job scheduler's actions. Policies have to opt in, because a
// policy that was written before these actions existed would deny all of them.
type JobRules string

// The values of Revision.Jobs.
const (
	// JobsUnknown means that the plugin doesn't know the job scheduler's actions, so it's never asked about them.
	JobsUnknown JobRules = ""
	// JobsDenyOnly means that the plugin can only deny. An action is allowed if no deny rule applies and the caller belongs to the team.
	JobsDenyOnly JobRules = "deny"
	// JobsGoverned means that the plugin alone decides.
	JobsGoverned JobRules = "govern"
)

// The values of an object's "membership" field, which says how the job scheduler's own settings classify the subject.
const (
	MembershipAdmin    = "admin"
	MembershipMember   = "member"
	MembershipBalancer = "balancer"
	MembershipMonitor  = "monitor"
)

// OfScheduler reports whether objects of this kind belong to the job scheduler.
func (k Kind) OfScheduler() bool { return k == JobKind || k == SecretKind || k == SchedulerKind }
