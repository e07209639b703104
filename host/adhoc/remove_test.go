package adhoc

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
)

type emptyStore struct{ containerizer.Store }

func (emptyStore) Delete(string) error { return nil }

// An owner's sandboxes wait for its other ones, but not for those of others.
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
