package adhoc

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

type emptyStore struct{ containerizer.Store }

func (emptyStore) Delete(string) error { return nil }

// Deleting a sandbox waits for the same owner's other deletions, but not for other owners'.
func TestDeletionsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table, _ := Recover(t.Context(), Config{Folder: t.TempDir(), Store: emptyStore{}}, nil, nil)
		var done func()
		for range deletionsAtOnce {
			done, _ = table.deleting.Take(t.Context(), "busy", deletionsAtOnce)
		}
		for _, owner := range []string{"busy", "other"} {
			c := &Container{Name: owner, ID: owner, Owner: owner, Sandbox: filepath.Join(table.config.Folder, owner), Life: newLife()}
			if err := table.makeRoom(c, &Launch{}); err != nil {
				t.Fatal(err)
			}
			go func() { _ = table.erase(c) }()
		}
		if synctest.Wait(); table.Get("busy") == nil || table.Get("other") != nil {
			t.Error("only the container of the busy owner should wait")
		}
		done()
		if synctest.Wait(); table.Get("busy") != nil {
			t.Error("the container wasn't removed in its turn")
		}
	})
}

// slowStore deletes the record "a.1" only when released is closed.
type slowStore struct {
	containerizer.Store

	released chan struct{}
}

func (s slowStore) Delete(id string) error {
	if id == "a.1" {
		<-s.released
	}
	return nil
}

// A container that was still being launched may have downloaded millions of files. The agent starts without waiting for their deletion.
func TestRecoverDoesntWaitForDeletions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, folder := slowStore{released: make(chan struct{})}, t.TempDir()
		data, err := json.Marshal(record{Container: &Container{Name: "a.1", Sandbox: filepath.Join(folder, "a.1")}})
		if err != nil {
			t.Fatal(err)
		}
		table, _ := Recover(t.Context(), Config{Folder: folder, Store: store}, map[string][]byte{"a.1": data}, nil)
		if end := table.Get("a.1").End(); end == nil || end.Failure == "" {
			t.Errorf("until it's removed, the container should look like one that failed, but its end is %+v", end)
		}
		close(store.released)
		if synctest.Wait(); table.Get("a.1") != nil {
			t.Error("the container wasn't removed")
		}
	})
}

func TestCollectDoesntWaitForOtherOwners(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := slowStore{released: make(chan struct{})}
		table, _ := Recover(t.Context(), Config{Folder: t.TempDir(), Store: store, GCDelay: func() time.Duration { return 0 }}, nil, nil)
		add := func(name string) {
			c := &Container{Name: name, ID: name, Owner: name[:1], Sandbox: filepath.Join(table.config.Folder, name), Life: newLife()}
			c.cleaned.reach()
			if _, err := table.add(c); err != nil {
				t.Fatal(err)
			}
		}
		add("a.1")
		add("a.2")
		go table.Collect(t.Context())
		for _, name := range []string{"b.1", "b.2"} {
			add(name)
			if time.Sleep(time.Minute); table.Get(name) != nil {
				t.Errorf("%s waits for another owner's container", name)
			}
		}
		close(store.released)
		if synctest.Wait(); len(table.All()) > 0 {
			t.Error("the slow owner's containers weren't removed")
		}
	})
}

func (emptyStore) Put(string, []byte) error { return nil }

// failingLauncher makes a container's sandbox, and then fails.
type failingLauncher struct {
	containerizer.Containerizer

	sandbox string
}

func (f *failingLauncher) Launch(_ context.Context, s containerizer.Spec) error {
	f.sandbox = s.Sandbox
	return errors.Join(errors.ErrUnsupported, os.MkdirAll(s.Sandbox, 0o700))
}

// A container can stall the removal of a nested sandbox, which keeps the parent folder locked. Other launches must not need that folder.
func TestNestedSandboxHasItsOwnParentFolder(t *testing.T) {
	t.Parallel()
	launcher, folder := &failingLauncher{}, t.TempDir()
	table, _ := Recover(t.Context(), Config{Folder: folder, Store: emptyStore{}, Containerizer: launcher}, nil, nil)
	if _, err := table.Launch(t.Context(), Launch{Name: "task.child"}); !errors.Is(err, errors.ErrUnsupported) {
		t.Fatal(err)
	}
	if filepath.Dir(launcher.sandbox) == folder {
		t.Errorf("the sandbox %s is directly in the folder that everybody shares", launcher.sandbox)
	}
	if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
		t.Errorf("%v is left; error: %v", left, err)
	}
}
