package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

func open(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { shut(t, s) })
	return s
}

func shut(t *testing.T, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// makeChange applies a change and waits until it's on disk.
func makeChange(t *testing.T, s *Store, op agent.Durable) {
	t.Helper()
	done := make(chan error, 1)
	s.Apply(op, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestReopen(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "work")
	s := open(t, dir)
	instance := s.Instance()
	if len(instance) != 16 || s.Agent().ID != "" {
		t.Errorf("instance %q, agent %+v", instance, s.Agent())
	}
	makeChange(t, s, agent.SaveAgent{AgentID: "S1", Info: []byte("info")})
	shut(t, s)
	s = open(t, dir)
	if a := s.Agent(); a.ID != "S1" || string(a.Info) != "info" || s.Instance() != instance {
		t.Errorf("agent %+v, instance %q", a, s.Instance())
	}
	makeChange(t, s, agent.ForgetAgent{})
	shut(t, s)
	if a := open(t, dir).Agent(); a.ID != "" || len(a.Info) != 0 {
		t.Errorf("agent %+v", a)
	}
}

func TestTwoAgents(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	_, err := Open(dir)
	if !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "pid "+strconv.Itoa(os.Getpid())) || !strings.Contains(err.Error(), dir) {
		t.Errorf("Open = %v, want ErrInUse with the pid and the folder", err)
	}
	shut(t, s)
	open(t, dir)
}

func TestEveryDirectoryHasItsOwnInstance(t *testing.T) {
	t.Parallel()
	one, other := open(t, t.TempDir()), open(t, t.TempDir())
	if one.Instance() == other.Instance() {
		t.Errorf("two directories have the instance %s", one.Instance())
	}
}

func TestNewerFormat(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shut(t, open(t, dir))
	db, err := bbolt.Open(filepath.Join(dir, fileName), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucket).Put(versionKey, []byte(strconv.Itoa(FormatVersion+1)))
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir); !errors.Is(err, ErrNewerFormat) {
		t.Errorf("Open = %v, want ErrNewerFormat", err)
	}
}

func TestConcurrentChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	var all sync.WaitGroup
	var mu sync.Mutex
	var order []int
	for n := range 100 {
		all.Add(1)
		s.Apply(agent.SaveAgent{AgentID: fmt.Sprint("S", n)}, func(err error) {
			defer all.Done()
			mu.Lock()
			defer mu.Unlock()
			order = append(order, n)
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	for i, n := range order {
		if i != n {
			t.Fatalf("the changes were made in the order %v", order)
		}
	}
	shut(t, s)
	if a := open(t, dir).Agent(); a.ID != "S99" {
		t.Errorf("agent %+v", a)
	}
}

func TestCloseCommitsQueuedChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	s.Apply(agent.SaveAgent{AgentID: "S1"}, func(error) {})
	shut(t, s)
	failed := false
	s.Apply(agent.SaveAgent{AgentID: "S2"}, func(err error) { failed = err != nil })
	if a := open(t, dir).Agent(); a.ID != "S1" || !failed {
		t.Errorf("agent %+v, failed %t", a, failed)
	}
}

func TestFilesArePrivate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open(t, dir)
	for _, name := range []string{fileName, pidName} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, error %v", name, info, err)
		}
	}
}

func TestIsolators(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.Isolators(); got != nil {
		t.Errorf("a new store has the isolators %s", got)
	}
	if err := errors.Join(s.SaveIsolators([]byte("before")), s.SaveIsolators([]byte("after")), s.Close()); err != nil {
		t.Fatal(err)
	}
	if s, err = Open(dir); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if got := s.Isolators(); string(got) != "after" {
		t.Errorf("Isolators = %s, want after", got)
	}
}

func TestGuarded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, want := range []bool{false, true, false} {
		s, err := Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Guarded(); got != want {
			t.Errorf("Guarded = %t, want %t", got, want)
		}
		if err := errors.Join(s.SaveGuarded(!want), s.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDamagedDatabase(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	shut(t, s)
	path := filepath.Join(dir, fileName)
	if err := os.Truncate(path, 3*int64(os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir); err == nil || !strings.Contains(err.Error(), path+" is damaged") {
		t.Errorf("Open = %v, want an error about damage", err)
	}
}

// TestReservations checks that reservations outlive the agent's id, and that unacknowledged operations don't.
func TestReservations(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	makeChange(t, s, agent.SaveOperations{Reserved: []byte("r1"), Changes: []record.Op{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte("2")}}})
	makeChange(t, s, agent.SaveOperations{Changes: []record.Op{{Key: "a"}}})
	shut(t, s)
	s = open(t, dir)
	if a := s.Agent(); string(a.Reserved) != "r1" || len(a.Operations) != 1 || string(a.Operations["b"]) != "2" {
		t.Errorf("agent %+v", a)
	}
	makeChange(t, s, agent.ForgetAgent{})
	makeChange(t, s, agent.SaveOperations{Changes: []record.Op{{Key: "c", Value: []byte("3")}}})
	shut(t, s)
	if a := open(t, dir).Agent(); string(a.Reserved) != "r1" || len(a.Operations) != 1 || a.Operations["c"] == nil {
		t.Errorf("agent %+v", a)
	}
}

// A restart writes nothing to the database, because a task may have filled the disk.
func TestRestartWritesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func() string {
		s := open(t, dir)
		if err := errors.Join(s.SaveIsolators([]byte("facts")), s.Close()); err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(filepath.Join(dir, fileName))
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	if before := run(); run() != before {
		t.Error("the database has changed")
	}
}

// TestUpgrade opens a database in the first format, which had no operations.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	makeChange(t, s, agent.SaveAgent{AgentID: "S1", Info: []byte("info")})
	if err := s.db.Update(func(tx *bbolt.Tx) error {
		return errors.Join(tx.DeleteBucket(operations), tx.Bucket(bucket).Put(versionKey, []byte("1")))
	}); err != nil {
		t.Fatal(err)
	}
	shut(t, s)
	s = open(t, dir)
	if a := s.Agent(); a.ID != "S1" || a.Reserved != nil || len(a.Operations) != 0 {
		t.Errorf("agent %+v", a)
	}
	makeChange(t, s, agent.SaveOperations{Reserved: []byte("r1"), Changes: []record.Op{{Key: "a", Value: []byte("1")}}})
}

// A destroyed volume is remembered until its data is deleted, and no longer: the folder may have a new volume by then.
func TestDestroyedVolumes(t *testing.T) {
	t.Parallel()
	dir, f := t.TempDir(), persistent.Folder{Disk: "/d", Path: "/d/v"}
	s := open(t, dir)
	makeChange(t, s, agent.SaveOperations{Volumes: []persistent.Change{{Folder: f, Destroyed: true}, {Folder: f}}})
	makeChange(t, s, agent.ForgetAgent{})
	shut(t, s)
	s = open(t, dir)
	if err := s.Deleted(f); err != nil || !slices.Equal(s.Agent().Destroyed, []persistent.Folder{f}) {
		t.Errorf("got %v, %v", s.Agent().Destroyed, err)
	}
	shut(t, s)
	if left := open(t, dir).Agent().Destroyed; len(left) > 0 {
		t.Errorf("%v would be deleted again", left)
	}
}
