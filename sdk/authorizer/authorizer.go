package authorizer

import (
	"context"
	"time"
)

// Authorizer decides who can do and see what. Its methods must be safe for concurrent use.
type Authorizer interface {
	// Authorize decides on each object of the request, in order. All decisions must be based on the same
	// revision of the policy. An error denies access to all of them.
	Authorize(ctx context.Context, r Request) (Answer, error)
	// Filter says on which objects the subject can perform the action.
	Filter(ctx context.Context, r FilterRequest) (FilterAnswer, error)
	// Revisions calls emit with the policy's current revision, and again each time it changes, until ctx is
	// done or emit returns an error. The host drops what it cached under other revisions. If decisions change with
	// the shared teams, emit the same revision again: a host that has shared documents then drops everything.
	Revisions(ctx context.Context, r RevisionsRequest, emit func(Revision) error) error
}

// Subject is whoever made the request.
type Subject struct {
	// Principal is the authenticated name. It's empty if there is none or if there are only claims.
	Principal string
	// Groups are the groups that the principal belongs to, according to its credentials.
	Groups []string
	// Claims are what the authenticator knows besides the name, such as the container ID in an executor's
	// token.
	Claims map[string]string
	// Authenticated is false for anonymous callers, which are possible if authentication isn't required.
	Authenticated bool
}

// Object is what a decision is about. The action determines its Kind (see ActionInfo), and the kind determines its
// Fields. Fields have the types of decoded JSON: string, bool, float64, []any or map[string]any. Those without a value
// are left out.
type Object struct {
	Kind   Kind
	Fields map[string]any
}

// Request asks whether the subject can perform an action on each of at most 1,000 objects. If there are
// none, the request is about a single object whose fields are unknown, and the answer has one decision.
type Request struct {
	Subject Subject
	Action  Action
	Objects []Object
	// Filtering means that the objects have only the Fields of a FilterAnswer, and that nobody reads the reasons.
	Filtering bool
}

// Decision says whether the subject can perform the action on one object.
type Decision struct {
	Allowed bool
	// Reason tells people which rule decided, and why. The subject may see it.
	Reason string
}

// Answer has one decision for each object of a request, in the same order.
type Answer struct {
	Decisions []Decision
	// Revision identifies the policy that decided.
	Revision string
	// ValidUntil is how long the host can cache the answer, as long as the revision doesn't change. Leave
	// it zero if the answer can't be cached, for example because the policy uses the time, a remote service
	// or random numbers.
	ValidUntil time.Time
	// DependsOn is optional for RunTask. It lists all fields that the decisions and their reasons depend on, such as
	// "framework.principal". Until ValidUntil, the host may repeat a decision for the subject's other tasks that have the
	// same values in these fields. Leave it empty to be asked about each launch, for example to log all decisions.
	DependsOn []string
}

// FilterRequest asks on which objects the subject can perform an action.
type FilterRequest struct {
	Subject Subject
	Action  Action
}

// FilterAnswer says which objects are allowed.
type FilterAnswer struct {
	// Predicate is true for the objects that are allowed. It's ignored if NeedsBatch is set.
	Predicate Predicate
	// NeedsBatch means that the policy can't be expressed as a Predicate, so the host has to call Authorize
	// for the objects.
	NeedsBatch bool
	// Fields is optional with NeedsBatch. It lists all fields that decisions depend on in this revision, such as
	// "framework.principal". The host may then leave out the others, which is much faster.
	Fields []string
	// Why says which part of the policy made NeedsBatch necessary, with file and line.
	Why        string
	Revision   string
	ValidUntil time.Time
	// Constants is optional with NeedsBatch, for RegisterFramework and RunTask. It has the strings that the policy compares
	// fields with, as FIELD=VALUE, such as "user=web". The host tries them to find the subject's roles and users.
	Constants []string
}

// RevisionsRequest asks for the policy's revisions. Later versions may add fields.
type RevisionsRequest struct{}

// Revision is a version of the policy.
type Revision struct {
	// ID differs between different policies. The same policy keeps its ID after a restart.
	ID string
	// Loaded is when the policy came into effect.
	Loaded time.Time
	// Problem says why a newer policy was rejected. It's empty if there is no problem.
	Problem string
	// LogProblem says why decisions aren't reaching the plugin's decision log. It's empty if they are, or if it has none.
	// Emit the same revision again when this changes.
	LogProblem string
	// SharedPolicies is set if the plugin takes its policies from its shared document "policies", which `mezzo policy push` writes.
	SharedPolicies bool
	// SharedTeams is set if its decisions use the shared teams, which `mezzo team apply` writes.
	SharedTeams bool
	// Jobs says how far the policy decides about the job scheduler's actions.
	Jobs JobRules
}

// NoPolicy is the ID of a Revision while the plugin has no policy and can't decide anything. The Problem then says why.
const NoPolicy = "none"
