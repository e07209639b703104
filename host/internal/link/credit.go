package link

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// One tenant's executors on many agents can send more than the master can read, and other tenants' updates would wait behind that data. So
// agents hold it back until the master gives them credit. This file is the master's side, and outbox.go is the agent's.

const (
	// creditBatch is the most credit that an agent requests at a time, in bytes, unless a single message needs more.
	creditBatch = 256 << 10
	// A peer can have spareRequests waiting for credit, plus requestsPerConnection for each connection that it may have.
	spareRequests, requestsPerConnection = 64, 2
)

// account is the hash of a principal's name.
type account [sha256.Size]byte

// grant answers a request for credit in the background. It returns false if the request is invalid.
func (s *Server) grant(c *conn, r *linkv1.CreditRequest) bool {
	if s.Charge == nil || len(r.GetAccount()) != len(account{}) {
		return false
	}
	name, bytes := string(r.GetAccount()), int(min(r.GetBytes(), linkv1.MaxMessage))
	answer := &linkv1.ToAgent{Body: &linkv1.ToAgent_Credit{Credit: &linkv1.Credit{Account: r.GetAccount()}}}
	if !c.peer.requests.TryAcquire(1) { // a refusal would let some principals lock out the others
		s.Send(c.id, answer)
		return true
	}
	go func() {
		s.awaitCredit(c.ctx, c.peer, name, bytes)
		c.peer.requests.Release(1)
		s.Send(c.id, answer)
	}()
	return true
}

// awaitCredit waits until an account has paid for some bytes, or until ctx ends.
//
// Any agent can name any account. To limit the harm, peers take turns, and a request is charged only during its turn. A large request has
// a separate line and pays in batches, so small ones don't wait for it.
func (s *Server) awaitCredit(ctx context.Context, from *peer, name string, bytes int) {
	line := fmt.Sprint(name, bytes > creditBatch)
	for _, lines := range []*turn.Lines{&from.creditLines, &s.creditLines} {
		done, err := lines.Take(ctx, line, 1)
		if err != nil {
			return
		}
		defer done()
	}
	for ; bytes > 0 && ctx.Err() == nil; bytes -= creditBatch {
		time.Sleep(s.Charge(name, min(bytes, creditBatch))) // even if ctx ends, or an agent could run up a debt by reconnecting
	}
}
