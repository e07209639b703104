package store

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("waited in vain until", what)
		}
	}
}

// ledger has leaders write notes, and remembers those that were committed.
type ledger struct {
	sync.Mutex

	notes []string
}

func (l *ledger) all() []string {
	l.Lock()
	defer l.Unlock()
	return slices.Clone(l.notes)
}

func (l *ledger) start(t *testing.T, o Options) (s *Store, stop func()) {
	s, err := Open(o)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var leading sync.WaitGroup
	leading.Go(func() {
		s.Lead(ctx, func(ctx context.Context, commit Commit) {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if note := fmt.Sprint(s.id, time.Now().UnixNano()); commit("team", job.Change{Notes: map[string]string{note: "x"}}) == nil {
					l.Lock()
					l.notes = append(l.notes, note)
					l.Unlock()
				}
			}
		})
	})
	stop = sync.OnceFunc(func() { cancel(); leading.Wait(); s.Close() })
	t.Cleanup(stop)
	return s, stop
}

// check waits for another commit, and until the stores have all of them.
func (l *ledger) check(t *testing.T, stores ...*Store) {
	t.Helper()
	before := len(l.all())
	eventually(t, "a leader commits", func() bool { return len(l.all()) > before+2 })
	notes := l.all()
	for _, s := range stores {
		eventually(t, "all have the notes and a vote", func() bool {
			state, _ := s.State("team")
			m, known := s.member(s.id)
			return known && m.Suffrage == raft.Voter && !slices.ContainsFunc(notes, func(n string) bool { return state.Notes[n] == "" })
		})
	}
}

// A single scheduler grows to three, who get a snapshot, with other keys or none. Then the leader fails, and returns without its data.
func TestNothingCommittedIsLost(t *testing.T) {
	t.Parallel()
	var l ledger
	o := Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	alone, stop := l.start(t, o)
	l.check(t, alone)
	c := alone.raft.ReloadableConfig()
	c.TrailingLogs = 0
	must(t, alone.raft.ReloadConfig(c))
	must(t, alone.raft.Snapshot().Error())
	stop()

	o.TLS, _ = listener.SharedKeyTLS("test", "a test", []string{strings.Repeat("k", 32)})
	for n := range 3 {
		free, err := net.Listen("tcp", fmt.Sprintf("127.0.55.%d:0", n+1))
		must(t, err)
		o.Peers = append(o.Peers, free.Addr().String())
		free.Close()
	}
	stores, stops := make([]*Store, 3), make([]func(), 3)
	start := func(n int) {
		o.Listen, o.Address, o.Keys = o.Peers[n], o.Peers[n], newKeys(t, []string{"", "b", "c"}[n])
		stores[n], stops[n] = l.start(t, o)
		o.Dir = t.TempDir()
	}
	for _, n := range []int{2, 0, 1} {
		start(n)
	}
	l.check(t, stores...)
	l.check(t, stores...)
	stops[2]()
	start(2)
	l.check(t, stores...)
	eventually(t, "the old member is removed", func() bool { return len(stores[0].servers()) == 3 })
}

func TestEntriesThatMustNotCount(t *testing.T) {
	t.Parallel()
	f := newFSM()
	entry := func(format, term int) string {
		return fmt.Sprintf(`{"mezzo_jobs": %d, "term": %d, "teams": {"a": {"framework": "x"}}}`, format, term)
	}
	// From an earlier term, from a newer release, and after that.
	for _, data := range []string{entry(format, 1), entry(format+1, 2), entry(format, 2)} {
		if f.Apply(&raft.Log{Term: 2, Data: []byte(data)}) == nil {
			t.Errorf("%s was applied", data)
		}
	}
	if len(f.failed) == 0 || f.Restore(io.NopCloser(strings.NewReader(entry(format+1, 0)))) == nil {
		t.Error("a newer format must stop the scheduler")
	}
}
