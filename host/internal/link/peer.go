package link

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// A decoded message can take a hundred times its length. These limits are in bytes on the wire.
const (
	// tinyMessage is the longest message that is decoded without waiting for others. Those of up to shortMessage bytes wait only
	// for each other: a peer has tinyMessage bytes of room for each connection that it may have.
	tinyMessage, shortMessage = 1 << 10, 8 << 10
	// maxDecoded is how much of a peer's longer messages is decoded at a time. A message that is even longer is decoded alone.
	maxDecoded = 64 << 10
)

// maxUnsettled is how far a connection may be ahead of its Handler, in bytes of memory.
const maxUnsettled = 96 << 10

// peer is the agents that share a part of the master's memory; see linkv1.Peer. Different peers wait for each other only in the intake,
// in the Handler, and for the same principal's credit.
type peer struct {
	// peers.mu guards these two.
	connections int
	warned      time.Time

	// arriving is for messages of more than linkv1.MaxPrompt bytes. The sender decides how long those take, so shorter ones don't
	// wait for it. short and decoded are held only while the master works.
	arriving, short, decoded *semaphore.Weighted
	// handling is full while the Handler reads a short message; see conn.queue.
	handling chan struct{}
	// intake is shared by all peers. inIntake is set while one of this peer's medium messages has room there, or waits for it.
	intake   intake
	inIntake atomic.Bool
	// queued is how many bytes wait to be sent to the peer.
	queued atomic.Int64
	// requests limits the requests that wait for credit. They take turns in creditLines.
	requests    *semaphore.Weighted
	creditLines turn.Lines
}

// newPeer returns a peer that can have that many connections.
func newPeer(connections int, in intake) *peer {
	return &peer{
		arriving: semaphore.NewWeighted(linkv1.MaxMessage), decoded: semaphore.NewWeighted(maxDecoded), intake: in,
		short: semaphore.NewWeighted(max(4*shortMessage, int64(connections)*tinyMessage)), handling: make(chan struct{}, 1),
		requests: semaphore.NewWeighted(spareRequests + requestsPerConnection*int64(connections)),
	}
}

// take is like receiver.take, but waits until the peer has room to read and decode the bytes. Unless there's an error, the
// caller must call done once it no longer needs the decoded message.
func (p *peer) take(ctx context.Context, r *receiver, n int) (data []byte, done func(), err error) {
	if n <= shortMessage {
		data, err = r.take(n)
		return data, func() {}, err
	}
	read, decoded := p.takeMedium, int64(min(n, maxDecoded))
	if n > linkv1.MaxPrompt {
		read = p.takeLong
	}
	data, release, err := read(ctx, r, n)
	if err == nil {
		err = p.decoded.Acquire(ctx, decoded)
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return data, func() {
		p.decoded.Release(decoded)
		release()
	}, nil
}

// takeMedium is takeWithin for a medium message. Only one of a peer's counts at a time, or a peer with many connections could fill the intake.
func (p *peer) takeMedium(ctx context.Context, r *receiver, n int) (data []byte, release func(), err error) {
	if !p.inIntake.CompareAndSwap(false, true) {
		data, err = r.take(n)
		return data, func() {}, err
	}
	data, leave, err := takeWithin(ctx, p.intake.medium, r, n)
	return data, func() {
		leave()
		p.inIntake.Store(false)
	}, err
}

// takeLong is takeWithin for a long message. It first waits until the peer has room.
func (p *peer) takeLong(ctx context.Context, r *receiver, n int) (data []byte, release func(), err error) {
	if err := p.arriving.Acquire(ctx, int64(n)); err != nil {
		return nil, func() {}, err
	}
	data, leave, err := takeWithin(ctx, p.intake.long, r, n)
	return data, func() {
		leave()
		p.arriving.Release(int64(n))
	}, err
}
