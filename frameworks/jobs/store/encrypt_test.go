package store

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const private = "nobody-may-read-this"

// visit opens a store, calls change unless it's nil, and closes the store. It returns the team's notes.
func visit(t *testing.T, o Options, change func(*Store, Commit)) map[string]string {
	t.Helper()
	s, err := Open(o)
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	must(t, s.Lead(ctx, func(_ context.Context, commit Commit) {
		defer stop()
		if change != nil {
			change(s, commit)
		}
	}))
	must(t, s.Close())
	state, _ := s.State("team")
	return state.Notes
}

// filled returns an unencrypted store that has notes everywhere that data can end up: in a snapshot, in small and large
// log entries, in free pages, and in files left behind by crashes.
func filled(t *testing.T) (Options, map[string]string) {
	o := Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	notes := visit(t, o, func(s *Store, commit Commit) {
		for n := range 80 {
			must(t, commit("team", job.Change{Notes: map[string]string{fmt.Sprint(n): strings.Repeat(private, 1+n%39/38*10_000)}}))
			if n == 75 {
				must(t, s.raft.Snapshot().Error())
			}
		}
	})
	must(t, os.Mkdir(filepath.Join(o.Dir, "store", "snapshots", "1-1-1.tmp"), 0o700))
	for _, name := range []string{"next-entry", "entry-999-1", "snapshots/1-1-1.tmp/state.bin"} {
		must(t, os.WriteFile(filepath.Join(o.Dir, "store", name), []byte(private), 0o600))
	}
	return o, notes
}

func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			var data []byte
			data, err = os.ReadFile(path)
			files[path] = string(data)
		}
		return err
	}))
	return files
}

// checkEncrypted checks that a store still has the given notes, and that no file contains the private text or any string in absent.
func checkEncrypted(t *testing.T, o Options, notes map[string]string, absent ...string) {
	t.Helper()
	if got := visit(t, o, nil); !maps.Equal(got, notes) {
		t.Errorf("%d notes became %d, or have changed", len(notes), len(got))
	}
	for path, data := range filesIn(t, o.Dir) {
		for _, text := range append(absent, private) {
			if strings.Contains(data, text) {
				t.Errorf("%s has %s", path, text)
			}
		}
	}
}

func refused(t *testing.T, err error, want string) {
	if t.Helper(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

func TestKeysChange(t *testing.T) {
	t.Parallel()
	o, notes := filled(t)
	o.Keys = newKeys(t, "a")
	checkEncrypted(t, o, notes)
	notes = visit(t, o, func(s *Store, commit Commit) {
		must(t, commit("team", job.Change{Notes: map[string]string{"large": strings.Repeat(private, 10_000)}}))
		must(t, s.raft.Snapshot().Error())
		must(t, commit("team", job.Change{Notes: map[string]string{"small": private}}))
	})
	checkEncrypted(t, o, notes)

	before := filesIn(t, o.Dir)
	for letters, want := range map[string]string{"": "set encryption_key_file", "b": "a key that isn't in encryption_key_file"} {
		o.Keys = newKeys(t, letters)
		_, err := Open(o)
		refused(t, err, want)
		refused(t, Recover(t.Context(), o), want)
	}
	if !maps.Equal(before, filesIn(t, o.Dir)) {
		t.Error("the wrong key has changed files")
	}

	o.Keys = newKeys(t, "ba")
	must(t, Recover(t.Context(), o))
	old := o.Keys[1].id
	o.Keys = o.Keys[:1]
	checkEncrypted(t, o, notes, old)
}

// Encrypting the store must preserve Raft's last vote. Otherwise, a scheduler could vote twice in one term.
func TestEncryptionKeepsVotes(t *testing.T) {
	t.Parallel()
	o, _ := filled(t)
	values := func() map[string]string {
		db, err := bbolt.Open(filepath.Join(o.Dir, "store", "log.db"), 0o600, nil)
		must(t, err)
		defer db.Close()
		all := map[string]string{}
		must(t, db.View(func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte("conf")).ForEach(func(k, v []byte) error { all[string(k)] = string(v); return nil })
		}))
		return all
	}
	before := values()
	o.Keys = newKeys(t, "a")
	f, err := openFolder(o)
	must(t, err)
	must(t, f.encrypt())
	must(t, f.close())
	if after := values(); !maps.Equal(before, after) {
		t.Errorf("%q became %q", before, after)
	}
}

func TestInterruptedEncryption(t *testing.T) {
	t.Parallel()
	original, notes := filled(t)
	for name, after := range map[string]func(in func(string) string){
		"copying": func(in func(string) string) {
			must(t, os.Remove(in(copyDir+"/"+keyIDFile)))
			must(t, os.Truncate(in(copyDir+"/log.db"), 100))
		},
		"copied":     func(func(string) string) {},
		"moved away": func(in func(string) string) { must(t, os.Rename(in(storeDir), in(replacedDir))) },
		"deleting": func(in func(string) string) {
			must(t, os.Rename(in(storeDir), in(replacedDir)))
			must(t, os.Rename(in(copyDir), in(storeDir)))
			must(t, os.RemoveAll(in(replacedDir+"/snapshots")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := Options{Dir: t.TempDir(), Log: original.Log, Keys: newKeys(t, "a")}
			must(t, os.CopyFS(o.Dir, os.DirFS(original.Dir)))
			f, err := openFolder(o)
			must(t, err)
			must(t, f.copyTo(filepath.Join(o.Dir, copyDir)))
			must(t, f.close())
			after(func(name string) string { return filepath.Join(o.Dir, name) })
			checkEncrypted(t, o, notes)
		})
	}
}

func TestEncryptedBackups(t *testing.T) {
	t.Parallel()
	o, notes := filled(t)
	var plain, encrypted bytes.Buffer
	visit(t, o, func(s *Store, _ Commit) { must(t, s.Backup(&plain)) })
	o.Keys = newKeys(t, "a")
	visit(t, o, func(s *Store, _ Commit) { must(t, s.Backup(&encrypted)) })
	if IsEncrypted(plain.Bytes()) || !IsEncrypted(encrypted.Bytes()) {
		t.Errorf("the backups are %.50s and %.50s", &plain, &encrypted)
	}

	o.Dir = t.TempDir()
	for letters, want := range map[string]string{"": "set encryption_key_file", "b": "a key that isn't in encryption_key_file"} {
		o.Keys = newKeys(t, letters)
		refused(t, Restore(o, encrypted.Bytes()), want)
	}
	o.Keys = newKeys(t, "ba")
	refused(t, Restore(o, bytes.Replace(encrypted.Bytes(), encrypted.Bytes()[500:600], bytes.Repeat([]byte("A"), 100), 1)), "damaged")
	if files := filesIn(t, o.Dir); len(files) > 0 {
		t.Errorf("failed attempts have left %d files", len(files))
	}
	notes[job.RestoredNote] = job.JustRestored
	for _, backup := range []*bytes.Buffer{&plain, &encrypted} {
		o.Dir = t.TempDir()
		must(t, Restore(o, backup.Bytes()))
		checkEncrypted(t, o, notes)
	}
}
