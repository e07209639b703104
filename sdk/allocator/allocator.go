package allocator

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An Allocator follows the cluster's updates and proposes allocations. Calls never overlap, so an
// implementation needs neither locks nor goroutines. It may keep what it receives, but must not modify it.
//
// If Update or Answer returns an error, the allocator has lost track of the cluster. The host then starts
// over with Reset.
type Allocator interface {
	// Reset makes the allocator forget the cluster. It's the first call, and can come again at any time.
	// The updates that follow describe the whole cluster, in an order in which they can be applied: weights
	// and quotas, frameworks, then agents with their uses. They are spread over many calls of Update.
	// Allocate isn't called until all of them have arrived.
	//
	// Proposals that haven't been answered are void, and their IDs aren't reused. If the host has accepted
	// one after all, it reports that as Allocated. The allocator may have proposed the same resources to
	// somebody else by then; the host refuses that proposal later. To stay correct, compute what's free as
	// the agent's Total minus what's used and what's proposed. Don't keep a running balance that is cut off
	// at zero: it ends up too high.
	Reset()
	// Update applies changes of the cluster, in order.
	Update(r UpdateRequest) error
	// Answer says which proposals became offers, in the order in which they were proposed.
	Answer(r AnswerRequest) error
	// Allocate proposes at most r.Max allocations. The host calls it soon after any of the other methods,
	// again immediately if it returned r.Max allocations, and no later than next. A zero next means that
	// there's nothing to do until something changes. If the allocator is a document.Reader, a change of its documents counts, too.
	//
	// Proposed resources count as allocated until an Answer refuses them. Their allocation role must be
	// empty, because Allocation.Role has it.
	//
	// ctx ends when the host goes away or the plugin drains. If a call takes 30 s or longer, the host
	// reports a problem with the plugin.
	Allocate(ctx context.Context, r AllocateRequest) (proposed []Allocation, next time.Time, err error)
	// Explain says why the framework isn't offered anything, or isn't offered more.
	Explain(r ExplainRequest) (Explanation, error)
}

// UpdateRequest has changes of the cluster.
type UpdateRequest struct {
	Now     time.Time
	Updates []Update
}

// AnswerRequest has the host's answers to proposals.
type AnswerRequest struct {
	Now     time.Time
	Answers []Answer
}

// AllocateRequest asks for at most Max allocations.
type AllocateRequest struct {
	Now time.Time
	Max int
}

// ExplainRequest asks about the framework with an ID.
type ExplainRequest struct {
	Now       time.Time
	Framework string
}

// A Rescinder is an Allocator that also takes offers back, for example to meet a guarantee. Rescind is called
// after Allocate has proposed everything, and again at once if it returned r.Max rescissions.
//
// There is no answer. Each offer that the host rescinds causes a Recovered update, and its resources aren't
// free before that. The host drops rescissions around a Reset and when it's far behind, so ask again later if
// you still need the resources.
type Rescinder interface {
	Rescind(ctx context.Context, r RescindRequest) ([]Rescission, error)
}

// RescindRequest asks for at most Max rescissions.
type RescindRequest struct {
	Now time.Time
	Max int
}

// Rescission asks to rescind a framework's outstanding offers on an agent. Tasks aren't affected. Both fields
// are required.
type Rescission struct {
	Framework string
	Agent     string
}

// A Deferrer is an Allocator whose Allocate may put off considering some updates. While Deferred returns
// true, the host isn't told that they have been considered. Allocate should then set next to a time in the near future.
type Deferrer interface{ Deferred() bool }

// Allocation proposes to offer resources of an agent to a framework in a role.
type Allocation struct {
	// ID identifies the allocation in an Answer. The plugin chooses it. Each ID must be larger than the
	// ones before.
	ID        uint64
	Framework string
	Role      string
	Agent     string
	// Resources must be free on the agent. They have no allocation role.
	Resources resource.Resources
	// Borrowed means that the resources belong to another role's guarantee. Tasks that are launched on them are marked as
	// borrowing, and a Lender can take them back.
	Borrowed bool
}

// Answer is the host's response to an Allocation.
type Answer struct {
	ID uint64
	// OfferID is the offer that was made. It's empty if the allocation was refused.
	OfferID string
	// Refused is the reason for a refusal, for the log. It's empty if the allocation was accepted.
	Refused string
}

// Accepted reports whether an offer was made.
func (a Answer) Accepted() bool { return a.Refused == "" }

// Explanation says why a framework isn't offered more.
type Explanation struct {
	Framework string
	// Reasons are sorted, the most important first. If there are none, nothing prevents an offer.
	Reasons []Reason
}

// Reason is one thing that prevents offers to a framework.
type Reason struct {
	Code ReasonCode
	Role string // empty if it applies to all roles of the framework
	// Agent is set if the reason applies to exactly one agent.
	Agent string
	// Agents is the number of agents the reason applies to.
	Agents int
	// Examples are the IDs of up to MaxExamples of these agents. They are optional.
	Examples []string
	// Until is when the reason goes away by itself. It's zero if it doesn't.
	Until time.Time
	// Text is a sentence for people, with the relevant numbers.
	Text string
}

// MaxExamples is how many agents a Reason may name.
const MaxExamples = 20

// ReasonCode identifies a kind of reason. Programs compare codes, so they must not change. Plugins can
// define their own.
type ReasonCode string

// Reasons that are common to all allocators.
const (
	ReasonUnknownFramework ReasonCode = "unknown_framework"
	ReasonInactive         ReasonCode = "framework_inactive"
	ReasonSuppressed       ReasonCode = "suppressed"
	ReasonFiltered         ReasonCode = "filtered"
	ReasonQuotaLimit       ReasonCode = "quota_limit"
	ReasonQuotaHeadroom    ReasonCode = "quota_headroom" // kept free for another role's guarantee
	ReasonShare            ReasonCode = "share"          // other frameworks come first
	ReasonCapability       ReasonCode = "capability"
	ReasonRegion           ReasonCode = "region"
	ReasonConstraint       ReasonCode = "constraint"
	ReasonTooSmall         ReasonCode = "too_small" // less is free than the minimum for an offer
	ReasonReserved         ReasonCode = "reserved"  // what's free is reserved for other roles
	ReasonNothingFree      ReasonCode = "nothing_free"
	ReasonNoAgents         ReasonCode = "no_agents"
	ReasonAgentInactive    ReasonCode = "agent_inactive"
	ReasonPaused           ReasonCode = "paused" // the allocator is waiting for agents after a failover
	// ReasonKept means that what's free is kept for another framework's Request.
	ReasonKept ReasonCode = "kept"
)
