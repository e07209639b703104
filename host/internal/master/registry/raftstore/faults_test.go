package raftstore

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// script plays the leader of a member that never starts an election by itself.
type script struct {
	*testing.T

	leader, follower *node
}

func newScript(t *testing.T) script {
	t.Helper()
	all := newNodes(t, 2)
	all[0].options.ElectionTimeout, all[1].options.ElectionTimeout = time.Hour, time.Hour
	all.run()
	return script{t, all[0], all[1]}
}

// Terms after all that the members have seen.
const (
	oldTerm = 1 << 50
	newTerm = oldTerm + 1
)

func (s script) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(s.leader.id), Addr: []byte(s.leader.net.LocalAddr())}
}

// send sends a request with an entry for each agent, and reports whether it was accepted.
func (s script) send(req raft.AppendEntriesRequest, agents ...string) bool {
	req.RPCHeader = s.header()
	for i, id := range agents {
		data, _ := registry.EncodeOp(registry.AdmitAgent{ID: id})
		req.Entries = append(req.Entries, &raft.Log{Index: req.PrevLogEntry + 1 + uint64(i), Term: req.Term, Data: data})
	}
	var resp raft.AppendEntriesResponse
	return s.leader.net.AppendEntries("", s.follower.net.LocalAddr(), &req, &resp) == nil && resp.Success
}

// hashicorp/raft#695: the heartbeat of a new leader must not change the term while the main loop is in the middle of something.
func TestHeartbeatsWaitForTheMainLoop(t *testing.T) {
	t.Parallel()
	s, busy, done := newScript(t), make(chan raft.RPCResponse), make(chan bool, 1)
	s.follower.net.Deliver(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: s.header()}, RespChan: busy})
	go func() { done <- s.send(raft.AppendEntriesRequest{Term: newTerm}) }()
	time.Sleep(300 * time.Millisecond)
	if s.follower.raft.CurrentTerm() == newTerm {
		t.Error("the term has changed behind the main loop's back")
	}
	if <-busy; !<-done {
		t.Error("the heartbeat was rejected")
	}
}

// hashicorp/raft#696: a leader loses its majority while it hands over to a master that is behind. It must work when it leads again.
func TestInterruptedHandOver(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 3).run()
	leader := all.admit("a")
	behind := all.without(leader)[0]
	successor := []Member{{ID: behind.id, Raft: behind.options.Address, Role: Follower}}
	behind.halt()
	leader = all.admit("b")
	for range 3 {
		leader.handOver(successor)
	}
	rest := all.without(leader)
	rest[0].halt()
	rest[1].halt()
	leader.handOver(successor)
	eventually(t, "it steps down", func() bool { return leader.raft.State() != raft.Leader })
	behind.run() // it can't win
	all.admit("c")
}

// hashicorp/raft#697: a follower whose log contradicts a snapshot must accept what follows the snapshot.
func TestSnapshotOverOutdatedLog(t *testing.T) {
	t.Parallel()
	for name, index := range map[string]uint64{"within the log": 3, "at its end": 5, "beyond it": 8} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScript(t)
			if !s.send(raft.AppendEntriesRequest{Term: oldTerm, PrevLogEntry: 1, PrevLogTerm: 1}, "outdated", "outdated", "outdated", "outdated") {
				t.Fatal("the first leader's entries were rejected")
			}
			data, err := registry.Snapshot{State: registry.NewState()}.Encode()
			must(t, err)
			must(t, s.leader.net.InstallSnapshot("", s.follower.net.LocalAddr(), &raft.InstallSnapshotRequest{
				RPCHeader: s.header(), SnapshotVersion: 1, Term: newTerm, LastLogIndex: index, LastLogTerm: newTerm, Size: int64(len(data)),
				Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: s.leader.servers()}), ConfigurationIndex: 1,
			}, &raft.InstallSnapshotResponse{}, bytes.NewReader(data)))
			next := raft.AppendEntriesRequest{Term: newTerm, PrevLogEntry: index, PrevLogTerm: newTerm, LeaderCommitIndex: index + 1}
			for _, agents := range [][]string{nil, {"next"}, {"next"}} { // a response may get lost
				if !s.send(next, agents...) {
					t.Fatal("the entry after the snapshot was rejected, so the leader would send the snapshot again")
				}
			}
			eventually(t, "the entry is applied", func() bool { return s.follower.has("next") })
			if s.follower.has("outdated") || s.follower.db.GetLog(2, &raft.Log{}) == nil {
				t.Error("outdated entries were applied or kept")
			}
		})
	}
}

func TestLeaderIsRemovedByItsSuccessor(t *testing.T) {
	t.Parallel()
	all := newNodes(t, 2).run()
	leader := all.admit("a")
	if _, err := leader.Leave(t.Context(), leader.id, false); err == nil || !leader.IsMember() {
		t.Fatalf("it has removed itself: %v", err)
	}
	must(t, all.leave(leader))
	leader.halt()
	all.admit("b")
}

func TestVoteForUnknownMember(t *testing.T) {
	t.Parallel()
	all, newcomer := newNodes(t, 3), newNode(t).run()
	all[:2].run()
	all = append(all, newcomer)
	must(t, all.join(newcomer))
	must(t, all.leave(all[1]))
	all.admit("a")
	all[0].halt()
	all[1].halt()
	newcomer.halt()
	all[2:].run().admit("b")
}

// One follower that can't reach the leader must not force an election while the other still follows it.
func TestLeaseNeedsMajorityToEnd(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	eventually(t, "there is no lease at first", s.leader.leaseIsOver)
	if !s.send(raft.AppendEntriesRequest{Term: newTerm}) || s.leader.leaseIsOver() {
		t.Error("the lease is over right after a heartbeat")
	}
}

func TestInterruptedRestoreAndOutdatedEntries(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	change := func(do func(*folder) error) {
		f, err := openFolder(n.options.withDefaults())
		must(t, err)
		must(t, errors.Join(do(f), f.db.Close()))
	}
	change(func(f *folder) error { return f.skipTerms(0) })
	must(t, Restore(n.options, registry.Snapshot{State: registry.NewState()}))
	change(func(f *folder) error {
		members := raft.Configuration{Servers: []raft.Server{f.self(n.options.Address), {ID: "lost", Address: "lost@127.0.0.1:1"}}}
		sink, err := f.snaps.Create(1, 5, 2, members, 1, f.unconnected())
		must(t, err)
		return errors.Join((&fsmSnapshot{registry.NewState()}).Persist(sink), f.db.StoreLog(&raft.Log{Index: 6, Term: 1, Type: raft.LogNoop}))
	})
	must(t, recoverAlone(t.Context(), n.options, func(string) error { return nil }))
	nodes{n}.run().admit("a")
}
