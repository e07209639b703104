package store

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// startFollower returns a new store, and a function that plays its leader. That function sends the entries up to last, says which are
// committed, and waits until the store has applied what it can.
func startFollower(t *testing.T) (s *Store, replicate func(last, committed uint64)) {
	socket, err := net.Listen("tcp", "127.0.55.4:0")
	must(t, err)
	address := socket.Addr().String()
	socket.Close()
	o := Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Listen: address, Address: address, Peers: []string{"leader", address}}
	o.TLS, _ = listener.SharedKeyTLS("test", "a test", []string{strings.Repeat("k", 32)})
	s, err = Open(o)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	links := &links{Listener: raftfix.NewListener(socket), store: s} // it only dials
	network := raft.NewNetworkTransport(links, 1, time.Minute, io.Discard)
	t.Cleanup(func() { network.Close() })

	return s, func(last, committed uint64) {
		request := &raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: committed}
		request.RPCHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}
		for n := uint64(1); n <= last; n++ {
			const entry = `{"mezzo_jobs": %d, "term": 1, "leader": {"id": "leader", "api": "url"}, "teams": {"a": {"framework": "%d"}}}`
			request.Entries = append(request.Entries, &raft.Log{Index: n, Term: 1, Data: fmt.Appendf(nil, entry, format, n)})
		}
		must(t, network.AppendEntries(raft.ServerID(s.id), s.self(), request, &raft.AppendEntriesResponse{}))
		eventually(t, "the entries are applied", func() bool {
			state, _ := s.State("a")
			return state.Framework == fmt.Sprint(min(last, committed))
		})
	}
}

// While any team keeps making changes, a follower always has an entry that isn't committed yet.
func TestFollowerCatchesUpWhileChangesContinue(t *testing.T) {
	t.Parallel()
	s, replicate := startFollower(t)
	replicate(3, 2)
	eventually(t, "it has caught up with the committed entries", func() bool {
		replicate(4, 3) // again each time, because a follower forgets a silent leader
		return s.CaughtUp()
	})
}

// Old entries can list instances whose ports now belong to other tenants.
func TestFollowerWaitsForEntriesThatItMissed(t *testing.T) {
	t.Parallel()
	s, replicate := startFollower(t)
	if replicate(2, 4); s.CaughtUp() {
		t.Error("it has caught up after 2 of 4 entries")
	}
	eventually(t, "it has caught up with all entries", func() bool {
		replicate(4, 4)
		return s.CaughtUp()
	})
}
