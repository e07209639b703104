//go:build linux

package fill_test

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/internal/fill"
)

type files map[string]string

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, dir string, all files) {
	t.Helper()
	for name, content := range all {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
}

func read(t *testing.T, dir string) files {
	t.Helper()
	all := files{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		all[name] = string(content)
		return err
	}))
	return all
}

// launch fills a volume from a new seed.
func launch(t *testing.T, fillFrom func(volume, folder int, u fill.User) error, volume string, seed files) error {
	t.Helper()
	folder := t.TempDir()
	write(t, folder, seed)
	from, err := os.Open(folder)
	must(t, err)
	defer from.Close()
	to, err := os.Open(volume)
	must(t, err)
	defer to.Close()
	return fillFrom(int(to.Fd()), int(from.Fd()), fill.User{UID: os.Getuid(), GID: os.Getgid(), Syncs: true})
}

func TestUnchangedVolumeFollowsItsSeed(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	for _, seed := range []files{
		{"same": "1", "changes": "old"},
		{"same": "1", "changes": "new", "new/file": "1"},
		{"same": "1", "changes": "longer than before", "new/file": "2"},
	} {
		must(t, launch(t, fill.Seed, volume, seed))
		if got := read(t, volume); !maps.Equal(got, seed) {
			t.Fatalf("the volume has %v, want %v", got, seed)
		}
		must(t, os.MkdirAll(filepath.Join(volume, "mount-point"), 0o755))
	}
	if entries, _ := os.ReadDir(volume); len(entries) != 4 {
		t.Errorf("the volume has %v, want changes, mount-point, new and same", entries)
	}
}

func TestUpdateDeletesNothing(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	step := func(seed files, notice error, want files) {
		t.Helper()
		err := launch(t, fill.Seed, volume, seed)
		if got := read(t, volume); !errors.Is(err, notice) || !maps.Equal(got, want) {
			t.Fatalf("after %v: got %v and %v, want %v and %v", seed, err, got, notice, want)
		}
	}
	first := files{"logo": "1", "ignored/photo": "1"}
	step(first, nil, first)
	step(files{}, fill.ErrEmpty, first)
	step(files{".gitkeep": "", "logo": ""}, fill.ErrEmpty, first)
	step(files{"ignored": "a file"}, fill.ErrConflict, first)
	step(files{"logo/inner": "1"}, fill.ErrConflict, first)
	step(files{"logo": "2"}, fill.ErrLeftover, files{"logo": "2", "ignored/photo": "1"})
	step(files{"logo": "2"}, nil, files{"logo": "2", "ignored/photo": "1"})
	step(files{"logo": "3"}, fill.ErrLeftover, files{"logo": "3", "ignored/photo": "1"})
	must(t, os.RemoveAll(filepath.Join(volume, "ignored")))
	step(files{"logo": "4"}, nil, files{"logo": "4"})
}

func TestFetchedFilesStayTheTasks(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	must(t, launch(t, fill.Seed, volume, files{"db": "sample"}))
	write(t, volume, files{"db": "rows"})
	must(t, launch(t, fill.Seed, volume, files{"db": "rows"}))
	err := launch(t, fill.Seed, volume, files{"db": "sample"})
	if got := read(t, volume)["db"]; got != "rows" {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestSeedNeverOverwritesChanges(t *testing.T) {
	t.Parallel()
	first := files{"db": "rows", "inner/conf": "old"}
	for name, change := range map[string]func(volume string){
		"same size": func(volume string) { write(t, volume, files{"db": "ROWS"}) },
		"added":     func(volume string) { write(t, volume, files{"db-wal": ""}) },
		"removed":   func(volume string) { must(t, os.Remove(filepath.Join(volume, "db"))) },
		"renamed":   func(volume string) { must(t, os.Rename(filepath.Join(volume, "db"), filepath.Join(volume, "dc"))) },
	} {
		volume := t.TempDir()
		must(t, launch(t, fill.Seed, volume, first))
		change(volume)
		want := read(t, volume)
		must(t, launch(t, fill.Seed, volume, first))
		err := launch(t, fill.Seed, volume, files{"db": "none", "inner/conf": "new"})
		if got := read(t, volume); !errors.Is(err, fill.ErrChanged) || !maps.Equal(got, want) {
			t.Errorf("%s: got %v and %v, want %v", name, err, got, want)
		}
	}
}

// Earlier releases didn't store a fingerprint of the files on a volume. Seed can't tell whether such a volume's files have
// changed, so it must never overwrite them.
func TestVolumeWithoutSummary(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	write(t, volume, files{"conf": "old"})
	if err := launch(t, fill.Seed, volume, files{"conf": "new"}); !errors.Is(err, fill.ErrChanged) {
		t.Errorf("files of unknown origin: got %v", err)
	}
	must(t, launch(t, fill.Seed, volume, files{"conf": "old"}))
	err := launch(t, fill.Seed, volume, files{"conf": "new"})
	if got := read(t, volume)["conf"]; !errors.Is(err, fill.ErrChanged) || got != "old" {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestSeededFileKeepsItsInode(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	must(t, launch(t, fill.SeedFile, volume, files{"conf": "a long line"}))
	mounted := filepath.Join(t.TempDir(), "conf")
	must(t, os.Link(filepath.Join(volume, "conf"), mounted))
	must(t, launch(t, fill.SeedFile, volume, files{"conf": "short"}))
	if got, _ := os.ReadFile(mounted); string(got) != "short" {
		t.Errorf("got %q", got)
	}
}
