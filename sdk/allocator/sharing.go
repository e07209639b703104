package allocator

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Waiting says what a framework is waiting for. It comes from the framework's latest REQUEST call, and replaces the one before.
// Without Requests, the framework waits for nothing. The host withdraws the requests when the framework's stream ends, and those in
// roles that it gives up. A snapshot has a Waiting for each framework that has ever sent a REQUEST to this master.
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
	// Amounts count ranges and sets, such as ports, by their members. The framework chooses the names, so no agent may have them.
	Amounts resource.Quantities
	// Count is how many such pieces the request has. It's at least 1.
	Count int
}

// InUse has all that a framework's tasks and executors occupy on an agent, without offers. It replaces the one before, and is empty when
// the last of them has ended. It changes nothing about what is allocated: Answer, Allocated and Recovered still say that.
//
// It follows the AgentAdded, Allocated or Recovered that it belongs to, so it can exceed the framework's Use for a moment. A removed
// framework is in use until its tasks have ended. A removed agent gets no InUse. If the resources take more than 16 KiB, the host sends
// only the amounts of scalars, without reservations and volumes.
type InUse struct {
	Framework string
	Agent     string
	Resources resource.Resources // with the role they're allocated to
}

// Borrowed means that a task runs on borrowed resources, so a Notice may name it. An executor and all its tasks, such as a task
// group, count as one task, whose name isn't a task ID. A Borrowed for a task that is already known replaces the earlier one.
type Borrowed struct {
	Framework string
	Agent     string
	Task      string
	Resources resource.Resources // with the role they're allocated to
	// Since is when the task was launched.
	Since time.Time
}

// Returned means that a task that was Borrowed has ended. Recovered releases its resources, as for any other task. When an agent is
// removed, its tasks get no Returned. Ignore a Returned for an unknown task.
type Returned struct {
	Framework string
	Agent     string
	Task      string
}

// BorrowedOffer says how much of a framework's Use on an agent is in borrowed offers. It appears in snapshots, and after the
// Allocated for a borrowed proposal from before a Reset. It adds to that amount, as Answer does, and OfferSettled takes from it.
type BorrowedOffer struct {
	Framework string
	Agent     string
	Resources resource.Resources // with the role they're allocated to
}

// OfferSettled means that a borrowed offer is no longer outstanding, for whatever reason. It has all of the offer's resources. Before
// it come a Borrowed for each task that was launched on them, and a Recovered for the rest. One ACCEPT of several
// borrowed offers has one OfferSettled for their sum.
type OfferSettled struct {
	Framework string
	Agent     string
	Resources resource.Resources // with the role they were allocated to
}

// Noticed is a Notice that the host already has. It appears only in snapshots, after the tasks that it names.
type Noticed struct{ Notice Notice }

func (Waiting) update()       {}
func (InUse) update()         {}
func (Borrowed) update()      {}
func (Returned) update()      {}
func (Noticed) update()       {}
func (BorrowedOffer) update() {}
func (OfferSettled) update()  {}

// A Lender is an Allocator that proposes Borrowed allocations, and takes them back. TakeBack is called after Allocate has proposed
// everything, and again at once if it returned r.Max notices.
//
// There is no answer. Around a Reset, the host may drop notices; the snapshot has those that it has kept.
type Lender interface {
	TakeBack(ctx context.Context, r TakeBackRequest) ([]Notice, error)
}

// TakeBackRequest asks for at most Max notices.
type TakeBackRequest struct {
	Now time.Time
	Max int
}

// Notice asks a framework to give back resources on an agent. The host sends the framework an inverse offer, and at the deadline it
// ends those of the Tasks that still run. It never ends a task that isn't borrowing.
//
// A notice replaces the earlier one for the same framework and agent, and a notice without Tasks withdraws it. If the framework ends
// other tasks instead of the named ones, the allocator must withdraw or replace its notice.
type Notice struct {
	Framework string
	Agent     string
	// Resources is how much the framework is asked to give back, with the role that it's allocated to.
	Resources resource.Resources
	Deadline  time.Time
	// Tasks are from Borrowed updates.
	Tasks []string
	// Owner is the role that needs the resources, for messages to operators.
	Owner string
}

// A ShareReporter is an Allocator that tells people who waits, who lends and who borrows.
type ShareReporter interface {
	Shares(r SharesRequest) ([]Share, error)
}

// SharesRequest asks about all roles that have a quota, use something, or wait.
type SharesRequest struct{ Now time.Time }

// Share is a role's part of the cluster. Its amounts are by resource name.
type Share struct {
	Role string `json:"role"`
	// Fair is what the role is entitled to, given the other roles that use or want resources.
	Fair map[string]float64 `json:"fair,omitempty"`
	// Lendable is how much of its guarantee the role lends at most, and Lent is how much others use of it now.
	Lendable map[string]float64 `json:"lendable,omitempty"`
	Lent     map[string]float64 `json:"lent,omitempty"`
	// Borrowed is what the role's borrowing tasks use.
	Borrowed map[string]float64 `json:"borrowed,omitempty"`
	// Borrow means that the operator has marked the role, so its frameworks borrow even if they know nothing of lending.
	Borrow bool `json:"borrow,omitempty"`
	// HeldBack is how much has to stay free for the guarantees of other roles. It can be more than is free. Borrowable is how much
	// more of these guarantees the role can get only by borrowing.
	HeldBack   map[string]float64 `json:"held_back,omitempty"`
	Borrowable map[string]float64 `json:"borrowable,omitempty"`
	// Waiters are sorted, the oldest first.
	Waiters []Waiter `json:"waiters,omitempty"`
}

// Waiter is the state of a framework's Request.
type Waiter struct {
	Framework string    `json:"framework_id"`
	Since     time.Time `json:"since"`
	// Wants is the sum of the pieces, and Kept is how much the allocator keeps free for them.
	Wants map[string]float64 `json:"wants"`
	Kept  map[string]float64 `json:"kept,omitempty"`
	// Code and Text say why the request waits. Text must not name other roles or their frameworks.
	Code ReasonCode `json:"code"`
	Text string     `json:"text"`
	// Until is the last deadline, if resources are being taken back for the request.
	Until time.Time `json:"until,omitzero"`
}
