package registry_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

func anyOp(t *rapid.T) registry.Op {
	id := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "id")
	info := rapid.SliceOfN(rapid.Byte(), 1, 4).Draw(t, "info")
	name := rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "certificate")
	at := time.Unix(rapid.Int64Range(0, 1<<33).Draw(t, "at"), 0).UTC()
	return rapid.SampledFrom([]registry.Op{
		registry.AdmitAgent{ID: id, Info: info, Certificate: name}, registry.UpdateAgent{ID: id, Info: info, Certificate: name},
		registry.MarkUnreachable{ID: id, At: at}, registry.MarkReachable{ID: id, Info: info, Certificate: name},
		registry.MarkGone{ID: id, At: at}, registry.RemoveAgent{ID: id},
		registry.Prune{Unreachable: []string{id}, Gone: []string{id}, Frameworks: []string{id}},
		registry.PutFramework{ID: id, Framework: registry.Framework{Principal: id, FailoverTimeout: time.Duration(at.Unix()), Claimed: len(info) > 2}},
		registry.RemoveFramework{ID: id},
		registry.PutMember{ID: id, Member: registry.Member{HTTP: "h:1", Version: "0.1.0"}}, registry.PutSecret{Secret: info},
	}).Draw(t, "op")
}

// Each operation must survive encoding, and have no further effect when applied twice. An agent must never be
// in two places, and a snapshot must restore the state.
func TestOperations(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := registry.NewState()
		for range rapid.IntRange(0, 30).Draw(t, "operations") {
			op := anyOp(t)
			data, err := registry.EncodeOp(op)
			if err != nil {
				t.Fatal(err)
			}
			read, err := registry.DecodeOp(data)
			if err != nil || !reflect.DeepEqual(read, op) {
				t.Fatalf("%#v was decoded as %#v, %v", op, read, err)
			}
			before := s.Clone()
			if err := s.Apply(read); err != nil {
				if !reflect.DeepEqual(before, s) {
					t.Fatalf("%#v failed (%v) but changed the state", op, err)
				}
				continue
			}
			once := s.Clone()
			if err := s.Apply(op); err != nil || !reflect.DeepEqual(once, s) {
				t.Fatalf("%#v changed the state when applied again: %v", op, err)
			}
			for id := range s.Certificates {
				_, admitted := s.Agents[id]
				_, unreachable := s.Unreachable[id]
				if !admitted && !unreachable {
					t.Fatalf("the certificate of removed agent %s is still there", id)
				}
			}
			for id := range s.Agents {
				_, unreachable := s.Unreachable[id]
				_, gone := s.Gone[id]
				if unreachable || gone {
					t.Fatalf("agent %s is in two places", id)
				}
			}
		}
		data, err := registry.Snapshot{State: s}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		empty, err := registry.Snapshot{State: registry.NewState()}.Encode()
		if size := len(data) - len(empty); err != nil || s.Size() < size || s.Size() > size+6 { // each of the six maps lacks a comma
			t.Fatalf("the entries have %d bytes, and their size is %d", size, s.Size())
		}
		back, err := registry.DecodeSnapshot(data)
		if err != nil || !reflect.DeepEqual(back.State, s) {
			t.Fatalf("the snapshot was decoded as %+v, %v", back, err)
		}
	})
}

func TestNewerFormatsAreRefused(t *testing.T) {
	t.Parallel()
	for _, data := range []string{`{"v":99,"op":"admit_agent","f":{}}`, `{"v":1,"op":"paint_agent","f":{}}`} {
		if _, err := registry.DecodeOp([]byte(data)); !errors.Is(err, registry.ErrNewerFormat) {
			t.Errorf("DecodeOp(%s) = %v", data, err)
		}
	}
	if _, err := registry.DecodeSnapshot([]byte(`{"v":99,"state":{}}`)); !errors.Is(err, registry.ErrNewerFormat) {
		t.Errorf("DecodeSnapshot = %v", err)
	}
	if _, err := registry.DecodeOp([]byte(`{`)); err == nil || errors.Is(err, registry.ErrNewerFormat) {
		t.Errorf("DecodeOp({) = %v", err)
	}
}

// A snapshot from a release that didn't store frameworks must still load.
func TestOldSnapshotLoads(t *testing.T) {
	t.Parallel()
	old, err := registry.DecodeSnapshot([]byte(`{"v":1,"state":{"agents":{"a":{"info":"eA=="}},"unreachable":{},"gone":{},"members":{}}}`))
	s := old.State
	if err != nil || string(s.Agents["a"].Info) != "x" {
		t.Fatalf("DecodeSnapshot = %+v, %v", s, err)
	}
	if err := s.Apply(registry.PutFramework{ID: "f", Framework: registry.Framework{Principal: "web"}}); err != nil || len(s.Frameworks) != 1 {
		t.Fatalf("frameworks are %v, %v", s.Frameworks, err)
	}
}

// Tenants choose the IDs of their frameworks, so an ID mustn't take many times its length.
func TestIDsDontGrowMuch(t *testing.T) {
	t.Parallel()
	op, s := registry.PutFramework{ID: strings.Repeat("<&>", 85)}, registry.NewState()
	entry, err := registry.EncodeOp(op)
	err = errors.Join(err, s.Apply(op))
	snapshot, failed := registry.Snapshot{State: s}.Encode()
	if err = errors.Join(err, failed); err != nil || max(len(entry), len(snapshot), s.Size()) > 2*len(op.ID) {
		t.Errorf("the entry has %d bytes, the snapshot %d, and the state %d; error %v", len(entry), len(snapshot), s.Size(), err)
	}
}
