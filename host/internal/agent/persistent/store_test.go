package persistent

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A folder can't be used again until its deletion is recorded. Others can.
func TestOpenWaitsForDeletion(t *testing.T) {
	t.Parallel()
	volume := func(id string) resource.Resource {
		return resource.Resource{Reservations: []resource.Reservation{{Role: "db"}}, Disk: &resource.Disk{Persistence: &resource.Persistence{ID: id}}}
	}
	recorded := make(chan error)
	s := &Store{WorkDir: t.TempDir(), Log: slog.Default(), Deleted: func(Folder) error { return <-recorded }}
	s.Apply(t.Context(), Change{Folder: FolderOf(s.WorkDir, volume("old")), Destroyed: true})
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Open(impatient, volume("old"), true); err == nil {
		t.Error("a folder is used while a restart would delete it")
	}
	if _, err := s.Open(impatient, volume("other"), true); err != nil {
		t.Error(err)
	}
	close(recorded)
	if _, err := s.Open(t.Context(), volume("old"), true); err != nil {
		t.Error(err)
	}
}

// One principal's deletions don't delay another's.
func TestCreatorsDontWaitForEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := make(chan struct{})
		defer synctest.Wait()
		defer close(slow)
		s := &Store{WorkDir: t.TempDir(), Log: slog.Default(), Deleted: func(f Folder) error {
			if strings.HasPrefix(filepath.Base(f.Path), "busy") {
				<-slow
			}
			return nil
		}}
		destroy := func(creator string, n int) <-chan struct{} {
			defer synctest.Wait()
			f := Folder{Disk: s.WorkDir, Path: filepath.Join(s.WorkDir, "volumes", "roles", "db", fmt.Sprint(creator, n))}
			return s.Apply(t.Context(), Change{Folder: f, Destroyed: true, Creator: creator})
		}
		for n := range 2 * jobsAtOnce {
			destroy("busy", n)
		}
		select {
		case <-destroy("other", 0):
		default:
			t.Error("the deletion waits for another principal's")
		}
	})
}

// Quotas don't cover destroyed volumes, so a tenant must not be able to fill new volumes faster than old ones are deleted.
func TestNewVolumeWaitsBehindDeletions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := make(chan struct{})
		s := &Store{WorkDir: t.TempDir(), Log: slog.Default(), Deleted: func(Folder) error { <-slow; return nil }}
		apply := func(id, creator string, destroyed bool) resource.Resource {
			defer synctest.Wait()
			v := resource.Resource{Reservations: []resource.Reservation{{Role: "db"}}, Disk: &resource.Disk{Persistence: &resource.Persistence{ID: id}}}
			s.Apply(t.Context(), Change{Folder: FolderOf(s.WorkDir, v), Destroyed: destroyed, Creator: creator})
			return v
		}
		open := func(v resource.Resource) chan error {
			defer synctest.Wait()
			result := make(chan error, 1)
			go func() {
				_, err := s.Open(t.Context(), v, true)
				result <- err
			}()
			return result
		}
		older := apply("older", "busy", false)
		for n := range jobsAtOnce {
			apply(fmt.Sprint(n), "busy", true)
		}
		if len(open(older)) == 0 || len(open(apply("others", "other", false))) == 0 {
			t.Error("the deletions delay an older volume or another principal's volume")
		}
		newer := open(apply("newer", "busy", false))
		if len(newer) > 0 {
			t.Error("a new volume is used while its principal's deletions are behind")
		}
		close(slow)
		if err := <-newer; err != nil {
			t.Error(err)
		}
	})
}

func TestMountDiskNeedsItsOwnRoot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for root, valid := range map[string]bool{t.TempDir(): true, "": false, filepath.Dir(dir): false, "missing": false} {
		disk, _ := resource.New(resource.Resource{Name: "disk", Scalar: 1000, Disk: &resource.Disk{Source: &resource.DiskSource{Type: resource.DiskMount, Root: root}}})
		if err := CheckDisks(dir, disk); (err == nil) != valid {
			t.Errorf("root %q: %v", root, err)
		}
	}
}

// A tenant can make Open wait until the volume has been destroyed and a new volume has taken its folder.
func TestOpenDoesNotReturnNextVolume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow, opened := make(chan struct{}), make(chan error)
		s := &Store{WorkDir: t.TempDir(), Log: slog.Default(), Deleted: func(Folder) error { <-slow; return nil }}
		v := resource.Resource{Reservations: []resource.Reservation{{Role: "db"}}, Disk: &resource.Disk{Persistence: &resource.Persistence{ID: "v"}}}
		for range 2 {
			s.Apply(t.Context(), Change{Folder: FolderOf(s.WorkDir, v), Destroyed: true})
			s.Apply(t.Context(), Change{Folder: FolderOf(s.WorkDir, v)})
			go func() {
				_, err := s.Open(t.Context(), v, true)
				opened <- err
			}()
			synctest.Wait()
		}
		close(slow)
		if one, other := <-opened, <-opened; (one == nil) == (other == nil) {
			t.Errorf("got %v and %v, want an error for the destroyed volume only", one, other)
		}
	})
}
