// Package change carries out what clients want to change in a cluster. Every change is authorized, recorded in the audit
// log, passed to the master's state machine, and answered with the reply of the state machine.
//
// It imports host/internal/master for its events, its replies and its published state.
package change

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// Master gives access to the state machine. It must be safe for concurrent use.
type Master interface {
	// State returns the latest published state. It is nil while this master isn't the leader.
	State() *master.State
	// Enqueue queues an event for the state machine, which handles events in order, except that later events can overtake a StreamClosed.
	// After an error the state machine won't see the event: it has stopped, or ctx is done.
	Enqueue(ctx context.Context, event master.Event) error
}

// Change is something that a client wants to change.
type Change struct {
	// Who wants it, and sent the request from Address.
	Who     auth.Principal
	Address string
	// Name is the name of the call, and Object is what it is about, for the audit log. Without an object, nothing is
	// recorded.
	Name, Object string
	// Authorize decides about the change. Its error means that there is no decision. Without it, the change is allowed and not recorded.
	Authorize func(context.Context) (Decision, error)
	// Wait waits until earlier changes have been carried out. It may be nil.
	Wait func(context.Context) error
	// Event returns the event that asks the state machine to carry out the change. The state machine must reply.
	Event func(master.ReplyID) master.Event
	// Queued is called when later changes can no longer overtake this one. It may be nil.
	Queued func()
	// Offers is set if the allocator must consider the change. See Sender.
	Offers bool
	// Unanswered is set if the state machine doesn't reply, or not to Send. Event then gets the ReplyID 0.
	Unanswered bool
	// Handled waits until the state machine has handled an unanswered change. Without it, Send returns once the change is queued.
	Handled func()
}

// Decision is the decision about a change.
type Decision struct {
	// Denied are the reasons why the change, or parts of it, are denied.
	Denied []string
	// Refusal is the response if nothing is changed.
	Refusal error
	// Revision is the revision of the policies.
	Revision string
}

// Sender sends changes to the state machine. It is safe for concurrent use.
type Sender struct {
	master  Master
	audit   *auth.Auditor
	replies *Replies
	// offering limits a principal's changes that the allocator hasn't considered yet. The gate doesn't see that queue, and the allocator can
	// be much slower than the state machine: with a long queue, nobody would get offers.
	offering turn.Lines
	// considered waits until the allocator has considered all changes so far. It may be nil.
	considered func(context.Context)
}

const (
	// maxOffering is how many changes of one principal the allocator may have at a time.
	maxOffering = 16
	// maxConsidering is how long a change can count as one that the allocator hasn't considered. Frameworks can still
	// subscribe if the allocator hangs. It must exceed the time that the allocator needs for maxOffering costly changes.
	// Otherwise, a principal could send them faster than the allocator works.
	maxConsidering = 5 * time.Second
)

// NewSender returns a Sender. replies delivers the state machine's replies. considered waits until the allocator has
// considered all changes so far; it may be nil.
func NewSender(m Master, audit *auth.Auditor, replies *Replies, considered func(context.Context)) *Sender {
	return &Sender{master: m, audit: audit, replies: replies, considered: considered}
}

// State returns the latest published state. The error is a 503 if this master is no longer the leader.
func (s *Sender) State() (*master.State, error) {
	if state := s.master.State(); state != nil {
		return state, nil
	}
	return nil, endpoint.NotLeading()
}

// Send carries out a change and waits until the state machine has replied. It returns nil if the state machine has
// accepted the change. Otherwise, the error is the response, or ctx's.
func (s *Sender) Send(ctx context.Context, c Change) error {
	if c.Authorize != nil {
		if err := s.authorize(ctx, c); err != nil {
			return err
		}
	}
	if c.Wait != nil {
		if err := c.Wait(ctx); err != nil {
			return err
		}
	}
	if c.Offers && s.considered != nil {
		done, err := s.offering.Take(ctx, c.Who.Name, maxOffering)
		if err != nil {
			return err
		}
		defer func() { go s.whenConsidered(done) }() //nolint:contextcheck // it outlives the request
	}
	if !c.Unanswered {
		return s.await(ctx, c)
	}
	err := s.enqueue(ctx, c.Event(0))
	if err == nil && c.Handled != nil {
		c.Handled()
	}
	return err
}

// authorize decides about a change, and records it. The error is the response.
func (s *Sender) authorize(ctx context.Context, c Change) error {
	decision, err := c.Authorize(ctx)
	if err != nil {
		return endpoint.AccessError(err)
	}
	if c.Object != "" {
		s.audit.Record(ctx, auth.Entry{
			Principal: c.Who, Address: c.Address, Action: c.Name, Object: c.Object, Denied: display.List(decision.Denied),
			Revision: decision.Revision, Told: decision.Refusal == nil || endpoint.IsForbidden(decision.Refusal),
		})
	}
	return decision.Refusal
}

// whenConsidered calls done once the allocator has considered all changes so far.
func (s *Sender) whenConsidered(done func()) {
	defer done()
	ctx, cancel := context.WithTimeout(context.Background(), maxConsidering)
	defer cancel()
	s.considered(ctx)
}

func (s *Sender) await(ctx context.Context, c Change) error {
	reply := s.replies.expect()
	defer reply.drop()
	if err := s.enqueue(ctx, c.Event(reply.id)); err != nil {
		return err
	}
	if c.Queued != nil {
		c.Queued()
	}
	return reply.wait() // even if the client hangs up: the request keeps its seats until the state machine is done with it
}

func (s *Sender) enqueue(ctx context.Context, event master.Event) error {
	err := s.master.Enqueue(ctx, event)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return endpoint.NotLeading()
}
