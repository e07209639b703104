package raftstore

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// A draft delays the next snapshot, but not forever: its leader may have failed.
func TestSnapshotWaitsForDraft(t *testing.T) {
	t.Parallel()
	page, err := registry.EncodeOp(registry.ChangeSchedule{Drop: []string{strings.Repeat("x", leastLogged)}, More: true})
	must(t, err)
	f := newFSM()
	for logged := leastLogged; logged <= draftLogged; logged += leastLogged {
		f.Apply(&raft.Log{Data: page})
		if due := len(f.grown) > 0; due != (logged == draftLogged) {
			t.Fatalf("after %d bytes, a snapshot is due: %t", logged, due)
		}
	}
}
