package link

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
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

// peer is the agents that share a part of the master's memory; see linkv1.Peer. Different peers never wait for each other.
type peer struct {
	// peers.mu guards these two.
	connections int
	warned      time.Time

	// arriving is for messages of more than linkv1.MaxPrompt bytes. The sender decides how long those take, so shorter ones don't
	// wait for it. short and decoded are held only while the master works.
	arriving, short, decoded *semaphore.Weighted
	// handling is full while the Handler reads a short message; see conn.queue.
	handling chan struct{}
	// queued is how many bytes wait to be sent to the peer.
	queued atomic.Int64
}

// newPeer returns a peer that can have that many connections.
func newPeer(connections int) *peer {
	return &peer{
		arriving: semaphore.NewWeighted(linkv1.MaxMessage), decoded: semaphore.NewWeighted(maxDecoded),
		short: semaphore.NewWeighted(max(4*shortMessage, int64(connections)*tinyMessage)), handling: make(chan struct{}, 1),
	}
}

// take is like receiver.take, but waits until the peer has room to read and decode the bytes. Unless there's an error, the
// caller must call done once it no longer needs the decoded message.
func (p *peer) take(ctx context.Context, r *receiver, n int) (data []byte, done func(), err error) {
	if n <= shortMessage {
		data, err = r.take(n)
		return data, func() {}, err
	}
	arriving, decoded := int64(0), int64(min(n, maxDecoded))
	if n <= linkv1.MaxPrompt {
		data, err = r.take(n)
	} else if err = p.arriving.Acquire(ctx, int64(n)); err == nil {
		arriving = int64(n)
		late := time.AfterFunc(patience, func() { _ = r.conn.Close() })
		data, err = r.take(n)
		late.Stop()
	}
	if err == nil {
		err = p.decoded.Acquire(ctx, decoded)
	}
	if err != nil {
		p.arriving.Release(arriving)
		return nil, nil, err
	}
	return data, func() {
		p.decoded.Release(decoded)
		p.arriving.Release(arriving)
	}, nil
}
