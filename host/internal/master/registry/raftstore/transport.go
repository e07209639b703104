package raftstore

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// streams implements raft.StreamLayer.
type streams struct {
	*peer.Listener

	store *Store
}

// Dial implements raft.StreamLayer.
func (l streams) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	s := l.store
	<-s.started
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	id, address := raftfix.SplitAddress(to)
	conn, _, err := s.opts.Key.Dial(ctx, address, peer.Hello{Purpose: peer.Raft, From: s.status(), To: id})
	return conn, err
}

// transport is the library's transport, with workarounds for the library's faults. docs/design/master.md lists them.
type transport struct {
	*raftfix.Transport

	store    *Store
	listener *peer.Listener

	mu       sync.Mutex
	contacts map[raft.ServerID]contact
}

// contact is what a leader knows about a follower.
type contact struct {
	// sent is when the latest request was sent that the follower accepted as coming from the leader of term.
	sent    time.Time
	term    uint64
	failing bool
}

func newTransport(s *Store, conf *raft.Config) *transport {
	t := &transport{
		store: s, listener: peer.NewListener(s.opts.Listener, s.opts.Key, s.log),
		contacts: map[raft.ServerID]contact{},
	}
	t.Transport = raftfix.NewTransport(raft.NewNetworkTransport(streams{t.listener, s}, 2, s.patience(), conf.LogOutput), s.snaps, s.ctx.Done())
	return t
}

// LocalAddr implements raft.Transport.
func (t *transport) LocalAddr() raft.ServerAddress {
	return raftfix.Address(t.store.id, t.store.opts.Address)
}

// AppendEntries implements raft.Transport. It tries again for as long as that makes sense. Raft would wait up to 10 seconds between
// attempts, and commit nothing meanwhile if it needs the follower that has come back.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	s := t.store
	for {
		sent := time.Now()
		err := t.NetworkTransport.AppendEntries(id, to, req, resp)
		if _, member := s.server(id); !member || !s.elected(req.Term) {
			return err
		}
		t.note(id, to, contact{sent: sent, term: resp.Term}, err)
		if err == nil || backoff.Sleep(s.ctx, s.opts.ElectionTimeout/5) != nil {
			return err
		}
	}
}

// note records the result of a request, and logs changes.
func (t *transport) note(id raft.ServerID, to raft.ServerAddress, now contact, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.contacts[id]
	switch {
	case now.sent.Before(last.sent):
	case err == nil:
		if last.failing {
			t.store.log.Info("follower is back", "address", raftfix.HostPort(to))
		}
		t.contacts[id] = now
	case !last.failing:
		t.store.log.Warn("cannot reach follower", "address", raftfix.HostPort(to), "error", err)
		last.failing = true
		t.contacts[id] = last
	}
}

// follows reports whether a master has accepted this one as the leader of a term so recently that it won't vote for another yet.
func (t *transport) follows(id raft.ServerID, term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contacts[id]
	return c.term == term && time.Since(c.sent) < t.store.lease()
}
