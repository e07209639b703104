package endpoint

import (
	"context"
	"net/http"
	"sync"
	"time"
)

// Sizes in a Budget, in bytes.
const (
	// clientsOwn is the part that frameworks and tasks can never take.
	clientsOwn = 8 << 20
	// forCalls is what they leave free for further requests. Otherwise, a principal couldn't kill a task to make room.
	forCalls = 2 << 20
	// loanStep is the unit in which clients borrow, so that the state machine rarely hears of it.
	loanStep = 1 << 20
)

// Budget is the memory that a principal's open requests and their buffers share with its frameworks and tasks. A principal can use it
// for any of them, but the sum is limited. The state machine counts the frameworks and tasks; see Connect and SetStored. On an agent, what
// other parts keep about containers counts like tasks; see Claim.
//
// Callers without a name can't be told apart. Their requests don't count, and their buffers share one budget without any tasks.
//
// A Budget is safe for concurrent use. A nil Budget has no limit.
type Budget struct {
	limit int

	mu     sync.Mutex
	of     map[string]*spending
	borrow func(principal string, bytes int)
}

// spending is what a principal takes, in bytes.
type spending struct {
	stored, requests, buffers int
	kept, overdrawn           int           // for containers; see Charge
	borrowed                  int           // what the state machine has been told
	changed                   chan struct{} // nil unless somebody waits
}

// NewBudget returns a Budget for a state machine that lets each principal's frameworks and tasks take that many bytes.
func NewBudget(stored int) *Budget {
	return &Budget{limit: stored + clientsOwn, of: map[string]*spending{}, borrow: func(string, int) {}}
}

// Connect starts over with a new state machine. borrow is called with how much of a principal's limit its requests and containers now use. It must not block.
func (b *Budget) Connect(borrow func(principal string, bytes int)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.borrow = borrow
	for name, s := range b.of {
		s.stored, s.borrowed = 0, 0
		b.settle(name, s)
	}
}

// SetStored sets what a principal's frameworks and tasks take.
func (b *Budget) SetStored(principal string, bytes int) {
	if principal != "" {
		b.change(principal, func(s *spending) bool { s.stored = bytes; return true })
	}
}

// Claim counts memory that is kept for a principal's containers, and reports whether there was room. It leaves as much room for requests as a
// task would. Charge gives the memory back.
func (b *Budget) Claim(principal string, bytes int) bool {
	return b.change(principal, func(s *spending) bool {
		if bytes > b.room(s) {
			return false
		}
		s.kept += bytes
		return true
	})
}

// Charge is like Claim for memory that is already in use. A negative amount gives it back. What doesn't fit keeps out new tasks and
// containers, but not requests: the principal's executors must still be able to report.
func (b *Budget) Charge(principal string, bytes int) {
	b.change(principal, func(s *spending) bool {
		over := max(bytes-max(b.room(s), 0), 0)
		if bytes < 0 {
			over = max(bytes, -s.overdrawn)
		}
		s.kept, s.overdrawn = s.kept+bytes-over, s.overdrawn+over
		return true
	})
}

// room returns how much is left for tasks and containers. It's negative if the principal is over its limit.
func (b *Budget) room(s *spending) int {
	return b.limit - clientsOwn - s.stored - s.kept - s.overdrawn - s.clientsLoan()
}

// forClients returns how much tasks and containers leave for requests and buffers.
func (b *Budget) forClients(s *spending) int { return max(b.limit-s.stored-s.kept, clientsOwn) }

// clientsLoan returns how much of the limit for tasks the requests and buffers take.
func (s *spending) clientsLoan() int {
	over := max(0, s.requests+s.buffers+forCalls-clientsOwn)
	return (over + loanStep - 1) / loanStep * loanStep
}

// addRequest counts the memory of an open request, and reports whether there was room. A negative amount gives it back.
func (b *Budget) addRequest(principal string, bytes int) bool {
	return principal == "" || b.change(principal, func(s *spending) bool {
		if bytes > 0 && s.requests+s.buffers+bytes > b.forClients(s) {
			return false
		}
		s.requests += bytes
		return true
	})
}

// CheckStream returns an *Error if a request, which is already counted, would leave too little room for calls if it stayed open. The
// state machine usually refuses a framework earlier, but not one that returns after a failover.
func (b *Budget) CheckStream(principal string) (err error) {
	b.change(principal, func(s *spending) bool {
		if principal != "" && s.requests+s.buffers+forCalls/2 > b.forClients(s) {
			err = Errorf(http.StatusTooManyRequests, noMemory, principal)
		}
		return false
	})
	return err
}

// AddBuffer counts memory for a response, and reports whether there was room. A negative amount gives it back. Buffers get only three
// quarters of what is left, so that they don't keep a principal from making calls and launching tasks.
func (b *Budget) AddBuffer(principal string, bytes int) bool {
	return b.change(principal, func(s *spending) bool { return b.addBuffer(s, bytes) })
}

func (b *Budget) addBuffer(s *spending, bytes int) bool {
	if bytes > 0 && s.buffers+bytes > (b.forClients(s)-s.requests)/4*3 {
		return false
	}
	s.buffers += bytes
	return true
}

// AwaitBuffer is like AddBuffer, but waits for up to maxWait. The error is an *Error, or ctx's.
func (b *Budget) AwaitBuffer(ctx context.Context, principal string, bytes int) error {
	for late := time.After(maxWait); ; {
		var changed chan struct{}
		if b.change(principal, func(s *spending) bool {
			if s.changed == nil {
				s.changed = make(chan struct{})
			}
			changed = s.changed
			return b.addBuffer(s, bytes)
		}) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			return Unavailable(maxWait, noMemory, principal)
		}
	}
}

// noMemory is the error for a principal whose budget is used up.
const noMemory = "The open requests, frameworks and tasks of principal '%s' take all the memory that they may use here; close some requests " +
	"(an operator can raise max_principal_memory)"

// change calls edit with the lock. edit reports whether it has changed an amount.
func (b *Budget) change(principal string, edit func(*spending) bool) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.of[principal]
	if s == nil {
		s = &spending{}
	}
	if !edit(s) {
		return false
	}
	b.settle(principal, s)
	return true
}

// settle wakes waiting requests after a change, and tells the state machine how much is borrowed. The caller holds the lock.
func (b *Budget) settle(principal string, s *spending) {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
	loan := (s.kept + s.overdrawn) / loanStep * loanStep
	if principal != "" {
		loan += s.clientsLoan()
	}
	if loan != s.borrowed {
		s.borrowed = loan
		b.borrow(principal, loan)
	}
	if b.of[principal] = s; *s == (spending{}) {
		delete(b.of, principal)
	}
}
