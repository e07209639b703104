package allocator

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Waiting is an update that lists what a framework asked for in its latest REQUEST call. It replaces the framework's previous
// Waiting. If Requests is empty, the framework isn't waiting. The host withdraws a request when the framework's stream ends, or when
// the framework leaves the request's role. A snapshot includes a Waiting for each framework that has ever sent this master a REQUEST.
type Waiting struct {
	Framework string
	// Requests has at most one entry for each role.
	Requests []Request
}

// Request is work that can start only when all of its pieces fit at the same time.
type Request struct {
	Role   string
	Pieces []Piece
	// Since is when the framework first asked for these pieces.
	Since time.Time
}

// Piece is what one task needs on one agent. Several pieces may share an agent.
type Piece struct {
	// Agent is empty if any agent will do.
	Agent string
	// Amounts is what the piece needs. A range or set, such as ports, is given as a count. The framework picks the
	// resource names, so some may not exist on any agent.
	Amounts resource.Quantities
	// Count is how many such pieces the request has. It's at least 1.
	Count int
}

// InUse lists what a framework's tasks and executors use on an agent, not counting offers. It replaces the previous InUse,
// and is empty once they have all ended. Unlike Answer, Allocated and Recovered, it doesn't change what is allocated.
//
// An InUse arrives after the AgentAdded, Allocated or Recovered that caused it. In between, the previous InUse can exceed
// the framework's Use. A removed framework still has InUse updates until its tasks have ended, but a removed agent has
// none. If the encoded resources exceed 16 KiB, the host sends only scalar amounts, without reservations and volumes.
type InUse struct {
	Framework string
	Agent     string
	Resources resource.Resources // each resource names the role it's allocated to
}

// Borrowed means that a task runs on borrowed resources, so a Notice may name the task. It replaces any earlier Borrowed for that task.
// An executor and all its tasks, such as a task group, share one Borrowed. In that case, Task is an opaque name, not a task or executor ID.
type Borrowed struct {
	Framework string
	Agent     string
	Task      string
	Resources resource.Resources // each resource names the role it's allocated to
	// Since is when the task was launched.
	Since time.Time
}

// Returned means that a task on borrowed resources has ended. As for any task, a separate Recovered update releases the resources.
// The host sends no Returned for the tasks of a removed agent. The allocator should ignore a Returned for an unknown task.
type Returned struct {
	Framework string
	Agent     string
	Task      string
}

// BorrowedOffer says how much of a framework's Use on an agent is in offers of borrowed resources. The host sends it in snapshots,
// and also after the Allocated update for a borrowed allocation that was proposed before a Reset.
// To track the total in such offers, add each BorrowedOffer, add each borrowed allocation that an Answer accepts, and
// subtract each OfferSettled.
type BorrowedOffer struct {
	Framework string
	Agent     string
	Resources resource.Resources // each resource names the role it's allocated to
}

// OfferSettled means that a borrowed offer is no longer outstanding, for whatever reason. It lists all of the offer's
// resources. The host first sends a Borrowed for each task that was launched on the offer, and a Recovered for the
// unused resources. If one ACCEPT call uses several borrowed offers, the host sends a single OfferSettled for their sum.
type OfferSettled struct {
	Framework string
	Agent     string
	Resources resource.Resources // each resource names the role it was allocated to
}

// Noticed reports a Notice that is already in effect. It appears only in snapshots, after the Borrowed updates for the notice's tasks.
type Noticed struct{ Notice Notice }

func (Waiting) update()       {}
func (InUse) update()         {}
func (Borrowed) update()      {}
func (Returned) update()      {}
func (Noticed) update()       {}
func (BorrowedOffer) update() {}
func (OfferSettled) update()  {}

// A Lender is an Allocator that proposes borrowed allocations, and later takes the resources back. The host calls
// TakeBack after Allocate has proposed everything. If TakeBack returns r.Max notices, the host calls it again right away.
//
// The host doesn't acknowledge notices, and may drop some during a Reset. The next snapshot lists the notices that the host kept.
type Lender interface {
	TakeBack(ctx context.Context, r TakeBackRequest) ([]Notice, error)
}

// TakeBackRequest asks for at most Max notices.
type TakeBackRequest struct {
	Now time.Time
	Max int
}

// Notice asks a framework to give back resources on an agent. The host sends the framework an inverse offer. At the
// deadline, the host kills any of the Tasks that are still running. It never kills a task that isn't borrowing.
//
// A notice replaces the previous notice for the same framework and agent. To withdraw a notice, send one without Tasks.
// If the framework frees the resources by ending other tasks, the allocator must withdraw or replace its notice.
type Notice struct {
	Framework string
	Agent     string
	// Resources is how much the framework is asked to give back. Each resource names the role it's allocated to.
	Resources resource.Resources
	Deadline  time.Time
	// Tasks lists the tasks that must end, named as in Borrowed.Task.
	Tasks []string
	// Owner is the role that needs the resources. It's used in messages to operators.
	Owner string
}

// A ShareReporter is an Allocator that reports which roles are waiting, lending and borrowing.
type ShareReporter interface {
	Shares(r SharesRequest) ([]Share, error)
}

// SharesRequest asks about every role that has a quota, uses resources, or is waiting for resources.
type SharesRequest struct{ Now time.Time }

// Share describes a role's part of the cluster. Its maps are keyed by resource name.
type Share struct {
	Role string `json:"role"`
	// Fair is what the role is entitled to, given the other roles that use or want resources.
	Fair map[string]float64 `json:"fair,omitempty"`
	// Lendable is the most that the role will lend from its guarantee. Lent is how much of the guarantee other roles are using now.
	Lendable map[string]float64 `json:"lendable,omitempty"`
	Lent     map[string]float64 `json:"lent,omitempty"`
	// Borrowed is what the role's borrowing tasks use.
	Borrowed map[string]float64 `json:"borrowed,omitempty"`
	// Borrow means that the operator lets the role's frameworks borrow, even if they don't support lending.
	Borrow bool `json:"borrow,omitempty"`
	// HeldBack is how much must stay free for other roles' guarantees, and can exceed what is actually free. Borrowable
	// is how much more the role could get by borrowing from those guarantees.
	HeldBack   map[string]float64 `json:"held_back,omitempty"`
	Borrowable map[string]float64 `json:"borrowable,omitempty"`
	// Waiters is sorted oldest first.
	Waiters []Waiter `json:"waiters,omitempty"`
}

// Waiter is the state of a framework's Request.
type Waiter struct {
	Framework string    `json:"framework_id"`
	Since     time.Time `json:"since"`
	// Wants is the total that the request asks for, and Kept is how much the allocator has set aside for it.
	Wants map[string]float64 `json:"wants"`
	Kept  map[string]float64 `json:"kept,omitempty"`
	// Code and Text say why the request is waiting. Text must not name other roles or their frameworks.
	Code ReasonCode `json:"code"`
	Text string     `json:"text"`
	// Until is the latest deadline among the notices that take back borrowed resources for this request. It's zero if there are none.
	Until time.Time `json:"until,omitzero"`
}
