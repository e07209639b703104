package runstore

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

func mustAppend(t *testing.T, s *Store, ops ...record.Op) {
	t.Helper()
	if err := s.Append(ops...); err != nil {
		t.Fatal(err)
	}
}

// snapshotNow writes a snapshot. It appends the given operations after the snapshot has begun, but before the store switches to it.
func snapshotNow(t *testing.T, s *Store, meanwhile ...record.Op) {
	t.Helper()
	s.snapshots.Wait()
	s.reading.RLock()
	s.mu.Lock()
	err := s.compact(false)
	s.mu.Unlock()
	mustAppend(t, s, meanwhile...)
	s.reading.RUnlock()
	s.snapshots.Wait()
	if err != nil {
		t.Fatal(err)
	}
}

func TestContainersAreReadFromDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, _ := open(t, dir, strict)
	want := map[string]string{"task/f/t": "running"}
	for n := range 1000 { // enough data to fill several frames of a snapshot
		want[record.ContainerKey(strconv.Itoa(n))] = strings.Repeat(fmt.Sprintf("%04d", n), 200)
	}
	for key, value := range want {
		mustAppend(t, s, put(key, value))
	}
	check := func(inMemory int) {
		t.Helper()
		for key, value := range want {
			if got := string(s.Get(key)); got != value {
				t.Fatalf("%s is %.20q, want %.20q", key, got, value)
			}
		}
		held := maps.Clone(s.live)
		maps.DeleteFunc(held, func(_ string, v value) bool { return v.data == nil })
		if len(held) != inMemory || len(s.live) != len(want) {
			t.Errorf("%d of %d values are in memory, want %d of %d", len(held), len(s.live), inMemory, len(want))
		}
	}
	changed, deleted := record.ContainerKey("1"), record.ContainerKey("2")
	want[changed] = strings.Repeat("x", len(want[changed]))
	delete(want, deleted)
	snapshotNow(t, s, put(changed, want[changed]), record.Op{Key: deleted})
	check(2)
	snapshotNow(t, s)
	check(1)

	shut(t, s)
	s, rec := open(t, dir, strict)
	expect(t, rec, want)
	s.snapshots.Wait()
	check(1)
}

// A record that was damaged on disk is never returned, and never gets a valid checksum in the next snapshot.
func TestDamagedContainerIsDropped(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, _ := open(t, dir, strict)
	damaged, whole := record.ContainerKey("1"), record.ContainerKey("2")
	mustAppend(t, s, put(damaged, "team-a"), put(whole, "team-c"))
	snapshotNow(t, s)
	data, err := os.ReadFile(s.snapshot.Name())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.snapshot.Name(), bytes.Replace(data, []byte("team-a"), []byte("team-b"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got := s.Get(damaged); got != nil {
			t.Errorf("got %q", got)
		}
		snapshotNow(t, s)
	}
	shut(t, s)
	_, rec := open(t, dir, strict)
	expect(t, rec, map[string]string{whole: "team-c"})
}

func TestReadErrorKeepsTheOldSnapshot(t *testing.T) {
	t.Parallel()
	dir, key := t.TempDir(), record.ContainerKey("1")
	s, _ := open(t, dir, strict)
	mustAppend(t, s, put(key, "running"))
	snapshotNow(t, s)
	_ = s.snapshot.Close()
	snapshotNow(t, s)
	_ = s.Close()
	_, rec := open(t, dir, strict)
	expect(t, rec, map[string]string{key: "running"})
}
