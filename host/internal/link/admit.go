package link

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// shortMessage is the size of the longest message that is read before the gate admits it. Longer messages wait in the
	// kernel and in the agent.
	shortMessage = 8 << 10
	// slowMessage is how long a message may take to arrive before it gives up its seats at the gate.
	slowMessage = time.Second
)

// take is like receiver.take, but waits until the gate admits the bytes. On success, the caller must call ticket.Done
// once it no longer needs the decoded message.
func (p *peer) take(ctx context.Context, r *receiver, n int) (data []byte, ticket *admit.Ticket, err error) {
	if n <= shortMessage {
		if data, err = r.take(n); err != nil {
			return nil, nil, err
		}
	}
	if ticket, err = p.gate.Await(ctx, admit.Agents, p.principal, int64(n)); err != nil || n <= shortMessage {
		return data, ticket, err
	}
	arrived := make(chan struct{})
	defer close(arrived)
	defer time.AfterFunc(slowMessage, func() { watchSlow(ticket, r, arrived) }).Stop()
	if data, err = r.take(n); err != nil {
		ticket.Done()
		return nil, nil, err
	}
	return data, ticket, nil
}

// watchSlow lets other messages go ahead of one that arrives slowly. It closes the connection if the slow message takes
// too long or the gate needs its memory, because there's no other way to free that memory.
func watchSlow(ticket *admit.Ticket, r *receiver, arrived <-chan struct{}) {
	ticket.Pause()
	select {
	case <-ticket.Context().Done():
	case <-time.After(patience - slowMessage):
	case <-arrived:
	}
	select {
	case <-arrived:
	default:
		_ = r.conn.Close()
	}
}
