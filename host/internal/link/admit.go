package link

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// shortMessage is the size in bytes of the largest message that the master reads without waiting for the admission
	// gate. A longer message isn't read until the gate admits it, so its bytes wait in the kernel and in the agent.
	shortMessage = 8 << 10
	// slowMessage is how long an admitted message may take to arrive before the gate lets other messages go ahead.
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

// watchSlow releases a slow message's concurrency slot, so that other messages can be read. If the message then times out,
// or admission control needs the message's memory, watchSlow closes the connection. There's no other way to free that memory.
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
