// Package raftfix has what the Raft groups of the masters and of the job schedulers share. Above all, it works around faults of
// hashicorp/raft, which docs/design/master.md lists. The package imports nothing of ours.
package raftfix

import (
	"bytes"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Transport is the library's transport, but corrects requests before Raft sees them. The address of each member must contain its ID.
type Transport struct {
	*raft.NetworkTransport

	snapshots *Snapshots
	done      <-chan struct{}
	requests  chan raft.RPC

	firstCommit atomic.Uint64
}

// NewTransport wraps a transport until done is closed. Call Receive once Raft has started.
func NewTransport(network *raft.NetworkTransport, snapshots *Snapshots, done <-chan struct{}) *Transport {
	return &Transport{NetworkTransport: network, snapshots: snapshots, done: done, requests: make(chan raft.RPC)}
}

// FirstCommit returns the first commit index that a leader has sent, or 0. Raft's own commit index can be lower, because it
// stops at the last entry that has arrived.
func (t *Transport) FirstCommit() uint64 { return t.firstCommit.Load() }

// SetHeartbeatHandler does nothing, so that heartbeats go through Raft's main loop. On another goroutine, they could change the term
// while a deposed leader adds entries, which would then pass for those of its successor (hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

// Receive passes requests on to Raft until the transport is done.
func (t *Transport) Receive(r *raft.Raft) {
	for {
		select {
		case <-t.done:
			return
		case rpc := <-t.NetworkTransport.Consumer():
			switch req := rpc.Command.(type) {
			case *raft.InstallSnapshotRequest:
				go t.receiveSnapshot(r, rpc, req)
				continue
			case *raft.RequestPreVoteRequest:
				admitCandidate(r, &req.RPCHeader)
			case *raft.RequestVoteRequest:
				admitCandidate(r, &req.RPCHeader)
			case *raft.AppendEntriesRequest:
				t.firstCommit.CompareAndSwap(0, req.LeaderCommitIndex)
				skipCovered(req, t.snapshots.Index())
			}
			t.Deliver(rpc)
		}
	}
}

// admitCandidate makes Raft consider a candidate that has joined while this member was away. Raft would reject it, even if there
// is no majority without the two. It uses the ID only for that check, and records votes by address.
func admitCandidate(r *raft.Raft, h *raft.RPCHeader) {
	known := r.GetConfiguration().Configuration().Servers
	if i := slices.IndexFunc(known, func(m raft.Server) bool { return m.Suffrage == raft.Voter }); i >= 0 {
		h.ID = []byte(known[i].ID)
	}
}

// CallElection makes another member start an election at once. Use it instead of Raft's LeadershipTransfer: if that is interrupted, this
// member can refuse all changes whenever it leads again (hashicorp/raft#696).
func (t *Transport) CallElection(id raft.ServerID, address raft.ServerAddress) error {
	return t.TimeoutNow(id, address, ElectionRequest(), &raft.TimeoutNowResponse{})
}

// ElectionRequest makes its receiver start an election at once.
func ElectionRequest() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
}

// Deliver passes one request on to Raft.
func (t *Transport) Deliver(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.done:
	}
}

// receiveSnapshot reads a whole snapshot before Raft sees it. Raft would read it in its main loop, and be stuck there if the
// leader is cut off halfway.
func (t *Transport) receiveSnapshot(r *raft.Raft, rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	data, err := io.ReadAll(rpc.Reader)
	if err != nil || req.LastLogIndex <= t.snapshots.Index() { // never go back to an older one
		rpc.Respond(&raft.InstallSnapshotResponse{Term: r.CurrentTerm(), Success: err == nil}, err)
		return
	}
	rpc.Reader = bytes.NewReader(data)
	t.Deliver(rpc)
}

// skipCovered removes from a request what this member's snapshot covers. That part is committed, so it matches the log of every
// leader. Raft would compare it with entries that are outdated or gone, reject it, and get the same snapshot again and again
// (hashicorp/raft#697).
func skipCovered(req *raft.AppendEntriesRequest, snapshot uint64) {
	// What follows the request's entries in this member's log may be outdated, too. It must not count as committed.
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	if req.PrevLogEntry <= snapshot {
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
		req.Entries = slices.DeleteFunc(req.Entries, func(l *raft.Log) bool { return l.Index <= snapshot })
	}
}

// AppendEntriesPipeline implements raft.Transport. Raft's pipeline can block forever after a follower refuses an entry, which stops
// that follower's replication and the leader's shutdown. It would also bypass AppendEntries, and batches are fast enough.
func (*Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}
