package registry_test

import (
	"crypto/rand"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func change(name string, replaces uint64, data string) document.Change {
	return document.Change{Key: document.Key{Owner: "test", Name: name}, Replaces: replaces, Audience: document.Cluster, Data: []byte(data), Delete: data == ""}
}

func write(changes ...document.Change) registry.WriteDocuments {
	return registry.WriteDocuments{ID: rand.Text(), Changes: changes, Limit: 1000}
}

func TestCompareAndSwap(t *testing.T) {
	t.Parallel()
	s, first := registry.NewState(), write(change("a", 0, "x"), change("b", 0, "x"))
	for _, step := range []struct {
		what string
		op   registry.WriteDocuments
		err  error
		a, b uint64
	}{
		{"create", first, nil, 1, 1},
		{"repeat", first, nil, 1, 1},
		{"the same changes by somebody else", write(first.Changes...), document.ErrConflict, 1, 1},
		{"one of two is stale", write(change("a", 1, "y"), change("b", 7, "y")), document.ErrConflict, 1, 1},
		{"delete", write(change("a", 1, "")), nil, 0, 1},
		{"repeat after a later write", first, nil, 0, 1},
		{"create again", write(change("a", 0, "x")), nil, 3, 1},
		{"a version from before the deletion", write(change("a", 1, "y")), document.ErrConflict, 3, 1},
		{"too large", write(change("a", 3, strings.Repeat("x", 700))), registry.ErrFull, 3, 1},
		{"make room", write(change("a", 3, strings.Repeat("x", 630)), change("b", 1, "")), nil, 4, 0},
		{"shrink above the limit", registry.WriteDocuments{ID: "shrink", Changes: []document.Change{change("a", 4, "x")}, Limit: 1}, nil, 5, 0},
	} {
		before := s.Clone()
		err := s.Apply(step.op)
		if all := s.Documents.All; !errors.Is(err, step.err) || all["test/a"].Version != step.a || all["test/b"].Version != step.b {
			t.Fatalf("%s: got %v and %v", step.what, err, all)
		}
		if err != nil && !reflect.DeepEqual(before, s) {
			t.Fatalf("%s failed, but changed the state", step.what)
		}
		data, _ := registry.Snapshot{State: s}.Encode()
		if back, err := registry.DecodeSnapshot(data); err != nil || !reflect.DeepEqual(back.State, s) {
			t.Fatalf("%s: the snapshot was decoded as %+v, %v", step.what, back.State, err)
		}
	}
	if got := s.Documents.Written(first.ID); got != 1 {
		t.Errorf("the first write has made version %d", got)
	}
	if s.TakeDocuments(); !reflect.DeepEqual(s, registry.NewState()) {
		t.Errorf("without the documents, the state is %+v", s)
	}
}

func TestOldWritesAreForgotten(t *testing.T) {
	t.Parallel()
	s, first := registry.NewState(), write(change("a", 0, "x"))
	for version, op := uint64(1), first; version < 1000; version++ {
		if err := s.Apply(op); err != nil || s.Documents.Written(op.ID) != version {
			t.Fatalf("write %d has made version %d: %v", version, s.Documents.Written(op.ID), err)
		}
		op = write(change("a", version, "x"))
	}
	if err := s.Apply(first); !errors.Is(err, document.ErrConflict) {
		t.Errorf("got %v", err)
	}
}
