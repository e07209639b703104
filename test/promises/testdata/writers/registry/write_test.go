package raftstore

import (
	"log/slog"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/registry"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// added return the operations that later formats have added, with a prefix for their IDs.
var added []func(part string) []registry.Op

// TestPromisedRegistry stores a snapshot, and a log with every kind of operation after it.
func TestPromisedRegistry(t *testing.T) {
	dir := t.TempDir()
	s, commit := lead(t, Options{Dir: dir, Member: recorded.Filled(registry.Member{}), Log: slog.New(slog.DiscardHandler)})
	for _, part := range []string{"snapshot-", "log-"} {
		var ops []registry.Op
		for _, id := range []string{"admitted", "updated", "unreachable", "back", "gone", "removed", "pruned"} {
			ops = append(ops, recorded.Filled(registry.AdmitAgent{ID: part + id}))
		}
		ops = append(ops,
			recorded.Filled(registry.UpdateAgent{ID: part + "updated", Info: []byte("updated")}),
			recorded.Filled(registry.MarkUnreachable{ID: part + "unreachable"}),
			recorded.Filled(registry.MarkUnreachable{ID: part + "back"}),
			recorded.Filled(registry.MarkReachable{ID: part + "back"}),
			recorded.Filled(registry.MarkGone{ID: part + "gone"}),
			registry.RemoveAgent{ID: part + "removed"},
			recorded.Filled(registry.MarkGone{ID: part + "pruned"}),
			registry.Prune{Gone: []string{part + "pruned"}},
			recorded.Filled(registry.PutMember{ID: part + "member"}))
		for _, more := range added {
			ops = append(ops, more(part)...)
		}
		for _, op := range ops {
			done := make(chan error)
			commit(op, func(err error) { done <- err })
			recorded.Must(t, <-done)
		}
		if part == "snapshot-" {
			recorded.Must(t, s.raft.Snapshot().Error())
		}
	}
	state, err := s.fsm.copy()
	recorded.Must(t, err, s.Close())
	recorded.SaveJSON(t, "registry", state)
	recorded.SaveFolder(t, "registry", dir)
}
