package runstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

// smallDisk mounts a file system with size MiB and returns its path.
func smallDisk(t *testing.T, size int) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", size)); err != nil {
		t.Fatalf("mount a small disk (this test needs root): %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// fill writes to a file until the disk is full.
func fill(t *testing.T, path string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for size := 1 << 20; size > 0; {
		if _, err := f.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

// When others have filled the disk, a store accepts records for a while and then refuses them. It accepts them again
// when there's space. Whatever it has accepted is never lost.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, 32)
	dir, other := filepath.Join(disk, "run"), filepath.Join(disk, "other")
	o := Options{Instance: "i1", Boot: "b1", Strict: true}
	s, _, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	fill(t, other)
	accepted := map[string]bool{}
	add := func() error {
		key := fmt.Sprintf("key-%d", len(accepted))
		err := s.Append(record.Op{Key: key, Value: make([]byte, 50_000)})
		accepted[key] = err == nil
		return err
	}
	for len(accepted) < 1000 && err == nil {
		err = add()
	}
	if !errors.Is(err, ErrFull) || len(accepted) < 60 {
		t.Fatalf("Append after %d records: %v, want ErrFull after at least 60", len(accepted), err)
	}
	if err := os.Remove(other); err != nil {
		t.Fatal(err)
	}
	time.Sleep(roomPause + 100*time.Millisecond)
	if err := add(); err != nil {
		t.Fatal("append when there's space again:", err)
	}
	fill(t, other)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, found, err := Open(dir, o)
	if err != nil {
		t.Fatal("open on a full disk:", err)
	}
	defer s.Close()
	for key, kept := range accepted {
		if _, ok := found.Values[key]; ok != kept {
			t.Errorf("%s was recovered: %v, want %v", key, ok, kept)
		}
	}
}

// appendMany replaces a value until the store has written three times its reserve, and returns the last value.
func appendMany(t *testing.T, s *Store) (last string) {
	t.Helper()
	const size = 100_000
	for n := range 3 * reserve / size {
		last = fmt.Sprintf("%0*d", size, n)
		if err := s.Append(put("busy", last)); err != nil {
			t.Fatalf("record %d: %v", n, err)
		}
		s.snapshots.Wait()
	}
	return last
}

// reopen closes a store, and checks what the next one finds.
func reopen(t *testing.T, s *Store, o Options, key, want string) *Store {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	next, found, err := Open(s.dir, o)
	if err != nil || len(found.Errors) > 0 || string(found.Values[key]) != want {
		t.Fatalf("Open: %v, %v, and %s is %.20q", err, found.Errors, key, found.Values[key])
	}
	t.Cleanup(func() { _ = next.Close() })
	next.snapshots.Wait()
	return next
}

// With a spare folder, a store accepts any number of records on a full disk. A reboot loses only those, and the store moves back when it can.
func TestSpareFolder(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, 32)
	o := Options{Instance: "i1", Boot: "b1", Strict: true, Spare: filepath.Join(smallDisk(t, 20), "spare")}
	s, _, err := Open(filepath.Join(disk, "run"), o)
	if err != nil {
		t.Fatal(err)
	}
	s.snapshots.Wait()
	if err := s.Append(put("early", "1")); err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(disk, "other")
	fill(t, other)
	s = reopen(t, s, o, "busy", appendMany(t, s))
	if err := errors.Join(s.Close(), os.RemoveAll(o.Spare)); err != nil {
		t.Fatal(err)
	}
	o.Boot = "b2"
	s = reopen(t, s, o, "early", "1")
	if err := errors.Join(s.Append(put("late", "1")), os.Remove(other)); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	s.refused = time.Time{}
	s.mu.Unlock()
	if err := s.Append(put("last", "1")); err != nil {
		t.Fatal(err)
	}
	s.snapshots.Wait()
	if _, err := os.Stat(o.Spare); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the spare folder is still there: %v", err)
	}
	reopen(t, s, o, "late", "1")
}

// Old records don't fill the spare folder, whose disk may be smaller than the reserve.
func TestSmallSpareFolder(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, 16)
	o := Options{Instance: "i1", Boot: "b1", Strict: true, Spare: filepath.Join(smallDisk(t, 6), "spare")}
	s, _, err := Open(filepath.Join(disk, "run"), o)
	if err != nil {
		t.Fatal(err)
	}
	s.snapshots.Wait()
	fill(t, filepath.Join(disk, "other"))
	reopen(t, s, o, "busy", appendMany(t, s))
}
