//go:build linux

package launcher_test

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/posix"
)

// store keeps checkpoints in memory.
type store struct {
	onDelete func() // may be nil

	mu      sync.Mutex
	records map[string][]byte
}

func (s *store) Put(id string, record []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records[id] = slices.Clone(record)
	return nil
}

func (s *store) Delete(id string) error {
	if s.onDelete != nil {
		s.onDelete()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.records, id)
	return nil
}

func (s *store) record(id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(s.records[id])
}

// rig runs a launcher with fake isolators.
type rig struct {
	t         *testing.T
	dir       string
	store     *store
	log       bytes.Buffer // read this only after the launcher is closed
	isolators []*fake
	runtime   *mortal // the built-in runtime; nil for plain processes
	l         *launcher.Launcher
	recovered []containerizer.Recovered
}

func newRig(t *testing.T, isolators ...*fake) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir(), store: &store{records: map[string][]byte{}}, isolators: isolators}
	t.Cleanup(func() { r.close() })
	r.start()
	return r
}

func (r *rig) close() {
	if err := r.l.Close(); err != nil {
		r.t.Error(err)
	}
}

// start creates a launcher, which recovers the previous launcher's containers.
func (r *rig) start() {
	r.t.Helper()
	config := launcher.Config{
		Instance: "test", RuntimeDir: filepath.Join(r.dir, "run"), InitPath: "/bin/true", FetchPath: "/bin/true", Store: r.store, LaunchTimeout: 2 * time.Second,
		Logger: slog.New(slog.NewTextHandler(&r.log, nil)),
	}
	for _, f := range r.isolators {
		config.Isolators = append(config.Isolators, containerizer.IsolatorInstance{Name: f.name, Isolator: f, Launcher: f})
	}
	var err error
	create := posix.New
	if r.runtime != nil {
		create, config.Runtime = launcher.New, containerizer.IsolatorInstance{Name: r.runtime.name, Isolator: r.runtime, Launcher: r.runtime}
	}
	if r.l, err = create(config); err != nil {
		r.t.Fatal(err)
	}
	var points []containerizer.Checkpoint
	for id, record := range r.store.records {
		points = append(points, containerizer.Checkpoint{ID: id, Record: record})
	}
	if r.recovered, err = r.l.Recover(r.t.Context(), points); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) restart() {
	r.t.Helper()
	r.close()
	r.start()
}

func (r *rig) launch(id string) {
	r.t.Helper()
	err := r.l.Launch(r.t.Context(), containerizer.Spec{
		ID: id, Sandbox: filepath.Join(r.dir, id), Command: containerizer.Command{Shell: true, Value: "exit 0", Environment: []containerizer.Variable{{Name: "OWN", Value: "1"}}},
		Rlimits: []containerizer.Rlimit{{Type: "RLIMIT_CORE", Soft: 1, Hard: 2}},
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

// next waits for the next event, and fails the test unless it has this type.
func next[E containerizer.Event](r *rig) E {
	r.t.Helper()
	select {
	case e := <-r.l.Events():
		if e, ok := e.(E); ok {
			return e
		}
		r.t.Fatalf("got %T %+v", e, e)
	case <-time.After(20 * time.Second):
		r.t.Fatalf("no event within 20 s, want a %T", *new(E))
	}
	return *new(E)
}

// silent fails the test if an event arrives within d.
func (r *rig) silent(d time.Duration) {
	r.t.Helper()
	select {
	case e := <-r.l.Events():
		r.t.Fatalf("got %T %+v", e, e)
	case <-time.After(d):
	}
}

func (r *rig) eventually(what string, condition func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("not within 20 s: %s", what)
		}
	}
}
