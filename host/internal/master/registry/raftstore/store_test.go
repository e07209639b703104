package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(Options{Dir: dir, Member: registry.Member{HTTP: "127.0.0.1:5050"}, Log: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func nextEpoch(t *testing.T, s *Store) Epoch {
	t.Helper()
	select {
	case e := <-s.Epochs():
		return e
	case <-time.After(30 * time.Second):
		t.Fatal("no epoch within 30 s")
		return Epoch{}
	}
}

func commit(t *testing.T, s *Store, op registry.Op) error {
	t.Helper()
	done := make(chan error, 1)
	s.Commit(s.raft.CurrentTerm(), op, func(err error) { done <- err })
	return <-done
}

func TestRestartKeepsRegistryAndRaisesEpoch(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	first := nextEpoch(t, s)
	if first.Number == 0 || len(first.State.Agents) != 0 {
		t.Fatalf("first leadership = %+v", first)
	}
	for _, id := range []string{"a", "b"} {
		if err := commit(t, s, registry.AdmitAgent{ID: id, Info: []byte(id)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := commit(t, s, registry.MarkUnreachable{ID: "b", At: time.Unix(7, 0).UTC()}); err != nil {
		t.Fatal(err)
	}
	if err := commit(t, s, registry.UpdateAgent{ID: "nobody"}); err == nil || errors.Is(err, ErrNotLeader) {
		t.Fatalf("update of an unknown agent = %v", err)
	}
	if m, ok := s.Leader(); !ok || m.HTTP != "127.0.0.1:5050" {
		t.Fatalf("leader = %v %v", m, ok)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := commit(t, s, registry.RemoveAgent{ID: "a"}); !errors.Is(err, ErrNotLeader) {
		t.Fatalf("commit after close = %v", err)
	}

	again := open(t, dir)
	defer again.Close()
	second := nextEpoch(t, again)
	if second.Number <= first.Number {
		t.Errorf("epoch %d after %d", second.Number, first.Number)
	}
	if string(second.State.Agents["a"].Info) != "a" || !second.State.Unreachable["b"].Equal(time.Unix(7, 0)) {
		t.Errorf("state = %+v", second.State)
	}
	// One that begins anew has a later epoch, too, or nobody would heed it who has heard of the others.
	other := open(t, t.TempDir())
	defer other.Close()
	if third := nextEpoch(t, other); third.Number <= second.Number {
		t.Errorf("epoch %d of another registry, after %d", third.Number, second.Number)
	}
	if again.ServerID() != s.ServerID() {
		t.Errorf("server id changed from %s to %s", s.ServerID(), again.ServerID())
	}
}

func TestFolderInUseIsNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	defer s.Close()
	_, err := Open(Options{Dir: dir, Log: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))})
	if err == nil || !strings.Contains(err.Error(), "another process uses it") || !strings.Contains(err.Error(), dir) {
		t.Fatalf("second store on one folder: %v", err)
	}
}

func TestBadServerIDIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "server-id"), []byte("me"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Open(Options{Dir: dir, Log: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))})
	if err == nil || !strings.Contains(err.Error(), "server-id") {
		t.Fatalf("Open = %v", err)
	}
}

// refused opens a folder that is not to be used, and returns why.
func refused(t *testing.T, dir string) string {
	t.Helper()
	s, err := Open(Options{Dir: dir, Log: slog.New(slog.DiscardHandler)})
	if err == nil {
		_ = s.Close()
		t.Fatal("it was opened")
	}
	return err.Error()
}

// used is a folder that a master has used.
func used(t *testing.T) (dir, id string) {
	t.Helper()
	dir = t.TempDir()
	s := open(t, dir)
	nextEpoch(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return dir, s.ServerID()
}

// A server whose id was lost would never stand for election.
func TestRegistryOfAnotherServerIsRefused(t *testing.T) {
	t.Parallel()
	dir, id := used(t)
	if err := os.Remove(filepath.Join(dir, "server-id")); err != nil {
		t.Fatal(err)
	}
	if why := refused(t, dir); !strings.Contains(why, id) || !strings.Contains(why, filepath.Join(dir, "server-id")) {
		t.Errorf("refused: %s", why)
	}
	if err := os.WriteFile(filepath.Join(dir, "server-id"), []byte(id+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, dir)
	defer s.Close()
	nextEpoch(t, s)
}

func TestDamagedRegistryIsRefused(t *testing.T) {
	t.Parallel()
	dir, _ := used(t)
	path := filepath.Join(dir, "raft.db")
	if err := os.Truncate(path, 3*int64(os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
	if why := refused(t, dir); !strings.Contains(why, path+" is damaged") {
		t.Errorf("refused: %s", why)
	}
}

func TestLostRegistryIsTold(t *testing.T) {
	t.Parallel()
	dir, _ := used(t)
	if err := os.Remove(filepath.Join(dir, "raft.db")); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	s, err := Open(Options{Dir: dir, Log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(log.String(), "registry was lost") {
		t.Errorf("the log says %s", &log)
	}
}

// Raft would stand for election again and again, or panic.
func TestUnwritableRegistryIsTold(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	nextEpoch(t, s)
	if err := s.db.BoltStore.Close(); err != nil {
		t.Fatal(err)
	}
	if err := commit(t, s, registry.AdmitAgent{ID: "a"}); !errors.Is(err, ErrNotLeader) {
		t.Errorf("commit = %v", err)
	}
	select {
	case err := <-s.Failed():
		if !strings.HasPrefix(err.Error(), "write registry: ") {
			t.Error(err)
		}
	case <-time.After(30 * time.Second):
		t.Error("nothing is told within 30 s")
	}
	if l := nextEpoch(t, s); l.Number != 0 {
		t.Errorf("leadership %+v", l)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// depose has a stranger take the leadership away at a later term.
func depose(t *testing.T, s *Store) (term uint64) {
	t.Helper()
	address, other := raft.NewInmemTransport("")
	other.Connect(s.trans.LocalAddr(), s.trans)
	term = s.raft.CurrentTerm() + 10
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("other"), Addr: other.EncodePeer("other", address)}
	request := &raft.AppendEntriesRequest{RPCHeader: header, Term: term}
	if err := other.AppendEntries("", s.trans.LocalAddr(), request, &raft.AppendEntriesResponse{}); err != nil {
		t.Fatal(err)
	}
	return term
}

// A leader that is deposed while it begins has its own term for an epoch, not that of its successor.
func TestEpochIsItsOwnTerm(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	defer s.Close()
	first := nextEpoch(t, s)
	depose(t, s)
	nextEpoch(t, s) // the end
	s.fsm.mu.Lock()
	// A leader adds an empty entry, then begin's, which the registry is kept from applying.
	for begun := s.raft.LastIndex() + 2; s.raft.AppliedIndex() < begun; {
		time.Sleep(time.Millisecond)
	}
	led := s.raft.CurrentTerm()
	successor := depose(t, s)
	s.fsm.mu.Unlock()
	if second := nextEpoch(t, s); second.Number != led || second.Number <= first.Number || second.Number >= successor {
		t.Errorf("epoch %d of a leader of term %d, after %d and before %d", second.Number, led, first.Number, successor)
	}
}

// A leader whose registry has an entry of a later release would keep others from leading.
func TestLeaderThatCannotBeginFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	nextEpoch(t, s)
	if err := s.raft.Apply([]byte(`{"v":99}`), 0).Error(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	defer s.Close()
	select {
	case err := <-s.Failed():
		if !errors.Is(err, registry.ErrNewerFormat) || !strings.HasPrefix(err.Error(), "become leader: ") {
			t.Error(err)
		}
	case l := <-s.Epochs():
		t.Errorf("leadership %+v", l)
	case <-time.After(30 * time.Second):
		t.Error("nothing is told within 30 s")
	}
}

// Earlier releases listened on TCP, and their registries name that address.
func TestRegistryThatNamesAnAddressElects(t *testing.T) {
	t.Parallel()
	dir, id := used(t)
	db, err := openLog(filepath.Join(dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	old := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: "127.0.0.1:5053"}}}
	entry := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(old)}
	if err := errors.Join(db.StoreLog(entry), db.Close()); err != nil {
		t.Fatal(err)
	}
	s := open(t, dir)
	defer s.Close()
	if l := nextEpoch(t, s); l.Number == 0 {
		t.Errorf("leadership %+v", l)
	}
	if m, ok := s.Leader(); !ok || m.HTTP != "127.0.0.1:5050" {
		t.Errorf("leader = %v %v", m, ok)
	}
}

// A log that grows fast is shortened without Raft's timer, which this test turns off.
func TestFloodOfChangesIsCompacted(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	defer s.Close()
	conf := s.raft.ReloadableConfig()
	conf.SnapshotThreshold = math.MaxUint64
	must(t, s.raft.ReloadConfig(conf))
	epoch, op := nextEpoch(t, s).Number, registry.PutFramework{ID: strings.Repeat("x", 255)}
	for round := range 2 {
		before := s.raft.LastIndex()
		for range leastLogged / len(op.ID) {
			s.Commit(epoch, op, func(error) {})
		}
		must(t, commit(t, s, op))
		eventually(t, fmt.Sprint("the log is shortened in round ", round), func() bool {
			first, _ := s.db.FirstIndex()
			return first > before
		})
	}
}
