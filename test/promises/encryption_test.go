//go:build linux

package promises

import (
	"bytes"
	"context"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// When encryption is turned on, stores and backups from earlier releases keep their content, and no secret remains readable on disk.
func TestJobStoreIsEncrypted(t *testing.T) {
	t.Parallel()
	const secret = "c2VjcmV0cw" // as it appears in the recorded stores
	keys, err := store.ParseKeys(strings.Repeat("a", 64))
	recorded.Must(t, err)
	recorded.Each(t, "job-store.tar.gz", func(t *testing.T, d recorded.Data) {
		stored := store.Options{Dir: d.Unpack(t, t.TempDir()), Keys: keys, Log: slog.New(slog.DiscardHandler)}
		restored := store.Options{Dir: t.TempDir(), Keys: keys, Log: stored.Log}
		if found := filesWith(t, stored.Dir, secret); len(found) < 2 {
			t.Fatalf("the log and the snapshot should have the secret, but it's in %q", found)
		}
		recorded.Must(t, store.Restore(restored, d.JSON(t)))
		checkTeams(t, stored, d.JSON(t))
		checkTeams(t, restored, afterRestore(t, d.JSON(t)))
		for _, o := range []store.Options{stored, restored} {
			if found := filesWith(t, o.Dir, secret); len(found) > 0 {
				t.Errorf("the secret is still in %q", found)
			}
		}
	})
}

// Recorded encrypted stores and backups can be opened with their key. Each has the same content as the unencrypted
// store that was recorded at the same Git commit.
func TestEncryptedJobStore(t *testing.T) {
	t.Parallel()
	keys, err := store.ParseKeys(strings.Repeat("a", 64)) // as in testdata/writers
	recorded.Must(t, err)
	recorded.Each(t, "encrypted-job-store.tar.gz", func(t *testing.T, d recorded.Data) {
		if !store.IsEncrypted(d.JSON(t)) {
			t.Error("the backup isn't recognized as encrypted")
		}
		stored := store.Options{Dir: d.Unpack(t, t.TempDir()), Keys: keys, Log: slog.New(slog.DiscardHandler)}
		restored := store.Options{Dir: t.TempDir(), Keys: keys, Log: stored.Log}
		recorded.Must(t, store.Restore(restored, d.JSON(t)))
		plain := d.Beside("job-store").JSON(t)
		checkTeams(t, stored, plain)
		checkTeams(t, restored, afterRestore(t, plain))
	})
}

// checkTeams fails the test unless the store contains all the team data in an unencrypted backup.
func checkTeams(t *testing.T, o store.Options, backup []byte) {
	t.Helper()
	s, err := store.Open(o)
	recorded.Must(t, err)
	ctx, caughtUp := context.WithCancel(patience(t))
	recorded.Must(t, s.Lead(ctx, func(context.Context, store.Commit) { caughtUp() }), s.Close())
	for team, want := range object(t, object(t, backup)["teams"]) {
		state, _ := s.State(team)
		recorded.Contains(t, state.Export(), want)
	}
}

func filesWith(t *testing.T, dir, text string) (found []string) {
	files := os.DirFS(dir)
	recorded.Must(t, fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		if bytes.Contains(data, []byte(text)) {
			found = append(found, path)
		}
		return err
	}))
	return found
}
