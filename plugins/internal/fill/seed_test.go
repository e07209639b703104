//go:build linux

package fill

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// files maps names to contents. A content that starts with "->" is a symlink's target, and one that starts with "#!" is executable.
type files map[string]string

// git returns a copy with Git's facts.
func (all files) git(facts ...string) files {
	all = maps.Clone(all)
	all[syncproto.GitFile] = strings.Join(facts, "\x00") + "\x00"
	return all
}

func must(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t rapid.TB, dir string, all files) {
	t.Helper()
	for name, content := range all {
		name = filepath.Join(dir, name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.RemoveAll(name)))
		if target, isLink := strings.CutPrefix(content, "->"); isLink {
			must(t, os.Symlink(target, name))
		} else if strings.HasPrefix(content, "#!") {
			must(t, os.WriteFile(name, []byte(content), 0o755))
		} else {
			must(t, os.WriteFile(name, []byte(content), 0o644))
		}
	}
}

// site is a volume, and a clock for deployments.
type site struct {
	rapid.TB

	dir, volume string
	fill        func(volume, folder int, u User) error
	now         int64
}

func newSite(t rapid.TB, dir string) *site {
	s := &site{TB: t, dir: dir, fill: Seed}
	s.volume = s.folder(nil)
	return s
}

func (s *site) folder(all files) string {
	dir, err := os.MkdirTemp(s.dir, "")
	must(s, err)
	write(s, dir, all)
	return dir
}

func (s *site) launch(seed files, u User) error {
	from, err := os.Open(s.folder(seed))
	must(s, err)
	defer from.Close()
	to, err := os.Open(s.volume)
	must(s, err)
	defer to.Close()
	u.UID, u.GID = os.Getuid(), os.Getgid()
	return s.fill(int(to.Fd()), int(from.Fd()), u)
}

func (s *site) deploy(seed files) error { return s.rollBack(seed, 0) }

func (s *site) rollBack(seed files, to int64) error {
	s.now++
	return s.launch(seed, User{Syncs: true, Order: syncproto.Order{Deployed: s.now, Restores: to}})
}

func (s *site) expect(want files) {
	s.Helper()
	got := files{}
	must(s, fs.WalkDir(os.DirFS(s.volume), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == recordFile {
			return err
		}
		if target, err := os.Readlink(filepath.Join(s.volume, name)); err == nil {
			got[name] = "->" + target
			return nil
		}
		content, err := os.ReadFile(filepath.Join(s.volume, name))
		got[name] = string(content)
		return err
	}))
	if !maps.Equal(got, want) {
		s.Fatalf("the volume has %v, want %v", got, want)
	}
}

func (s *site) expectOutcome(err error, conflicts []string, hasNotice bool) {
	s.Helper()
	got, _ := errors.AsType[Conflict](err)
	_, isNotice := errors.AsType[Notice](err)
	if !slices.Equal(got, conflicts) || isNotice != hasNotice || err != nil && got == nil && !isNotice {
		s.Fatalf("got %v, want the conflicts %q (notice: %t)", err, conflicts, hasNotice)
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, written, next, want files
		conflicts                  []string
		notice                     bool
	}{
		"a cache": {
			first: files{"app": "1"}, written: files{"cache/app": "x"},
			next: files{"app": "2", "new/file": "#!"}, want: files{"app": "2", "new/file": "#!", "cache/app": "x"},
		},
		"a conflict changes nothing": {
			first: files{"a": "1", "db": "rows", "old": "1"}.git("cold"), written: files{"db": "ROWS"},
			next: files{"a": "2", "db": "none"}.git(), want: files{"a": "1", "db": "ROWS", "old": "1"}, conflicts: []string{"db"},
		},
		"no Git": {first: files{"a": "1", "b": "1"}.git("cb"), next: files{"a": "2"}, want: files{"a": "2", "b": "1"}},
		"a fresh checkout": {
			first: files{"gone/code": "1", "photo": "1", "note": "1", "sparse": "1", "key": "1"}.git("cgone/code", "iphoto", "csparse", "ikey"),
			next:  files{"key": ""}.git("msparse", "ikey"),
			want:  files{"photo": "1", "note": "1", "sparse": "1", "key": "1"}, notice: true,
		},
		"a file becomes a folder": {first: files{"x": "1"}, next: files{"x/y/z": "1"}, want: files{"x/y/z": "1"}},
		"a folder becomes a file": {first: files{"x/y/z": "1"}.git("cx/y/z"), next: files{"x": "1"}.git(), want: files{"x": "1"}},
		"a folder with a task's file": {
			first: files{"x/y": "1"}.git("cx/y"), written: files{"x/z": "1"},
			next: files{"x": "1"}.git(), want: files{"x/y": "1", "x/z": "1"}, conflicts: []string{"x"},
		},
		"links": {first: files{"a": "->b", "b": "1"}, next: files{"a": "1", "b": "->a"}, want: files{"a": "1", "b": "->a"}},
		"a planted link": {
			first: files{"x/a": "1", "x/b": "1"}.git("cx/b"), written: files{"x": "->y", "y/a": "1", "y/b": "1"},
			next: files{"x/a": "2", "x/c": "1"}.git(), want: files{"x": "->y", "y/a": "1", "y/b": "1"}, conflicts: []string{"x/a", "x/c"},
		},
		"no deletion through a link": {
			first: files{"x/b": "1"}.git("cx/b"), written: files{"x": "->y", "y/b": "1"},
			next: files{}.git(), want: files{"x": "->y", "y/b": "1"},
		},
		"a database's folder": {
			first: files{"pg/PG_VERSION": "18", "pg/base/1": "1"}, written: files{"pg/wal/1": "1"},
			next: files{"pg/PG_VERSION": "18", "pg/base/1": "2", "pg/wal/2": "1"}.git("ipg/base/1", "ipg/wal/2"),
			want: files{"pg/PG_VERSION": "18", "pg/base/1": "1", "pg/wal/1": "1"}, notice: true,
		},
		"SQLite's journals": {
			first: files{"a": "1", "b": "1"}, written: files{"a-wal": "1", "b": "2"},
			next: files{"a": "2", "b": "1", "b-wal": "1"}.git("ia", "ib", "ib-wal"),
			want: files{"a": "1", "a-wal": "1", "b": "2"}, notice: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, t.TempDir())
			must(t, s.deploy(c.first))
			write(t, s.volume, c.written)
			s.expectOutcome(s.deploy(c.next), c.conflicts, c.notice)
			s.expect(c.want)
		})
	}
}

// The model is the rule from the manual, applied to each file on its own.
func TestMergeFollowsItsRule(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		s, content := newSite(t, dir), rapid.SampledFrom([]string{"", "1", "1", "1", "2", "#!", "->link"})
		first, written, next := files{"keep": "1"}, files{}, files{"keep": "1"}
		var facts, removed, conflicts []string
		merged, untouched, notice := files{"keep": "1"}, files{"keep": "1"}, false
		for _, name := range []string{"a", "d/b", "d/e/c", "z z"} {
			base, ours, theirs := content.Draw(t, "base"), content.Draw(t, "user"), content.Draw(t, "service")
			kind := rapid.SampledFrom([]string{syncproto.Committed, syncproto.Ignored, "untracked"}).Draw(t, "kind")
			first[name], next[name], written[name], untouched[name], merged[name] = base, ours, theirs, theirs, theirs
			facts = append(facts, kind+name)
			switch {
			case ours == base, ours == theirs:
			case theirs == base && (ours != "" || kind == syncproto.Committed):
				merged[name] = ours
			case ours == "":
			case kind == syncproto.Ignored:
				notice = true
			default:
				conflicts = append(conflicts, name)
			}
			if theirs == "" {
				removed = append(removed, name)
			}
		}
		for _, all := range []files{first, next, written, merged, untouched} {
			maps.DeleteFunc(all, func(_, content string) bool { return content == "" })
		}
		must(t, s.deploy(first.git(facts...)))
		write(t, s.volume, written)
		for _, name := range removed {
			must(t, os.RemoveAll(filepath.Join(s.volume, name)))
		}
		if len(conflicts) > 0 {
			merged, notice = untouched, false
		}
		for range 2 { // the second launch changes nothing
			s.expectOutcome(s.deploy(next.git(facts...)), conflicts, notice)
			s.expect(merged)
		}
	})
}

func TestModes(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	must(t, s.deploy(files{"a": "1"}))
	must(t, os.Chmod(filepath.Join(s.volume, "a"), 0o777)) // as an entrypoint may do
	for content, want := range map[string]fs.FileMode{"2": 0, "#!": 0o100} {
		must(t, s.deploy(files{"a": content}))
		if info, err := os.Stat(filepath.Join(s.volume, "a")); err != nil || info.Mode()&0o100 != want {
			t.Errorf("with %q: got %v and %v", content, info, err)
		}
	}
}

func TestOlderReleaseLeavesTheVolumeAlone(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	must(t, errors.Join(s.deploy(files{"app": "1"}), s.deploy(files{"app": "2"})))
	for _, deployed := range []int64{0, 1} {
		must(t, s.launch(files{"app": "1"}, User{Syncs: true, Order: syncproto.Order{Deployed: deployed}}))
		s.expect(files{"app": "2"})
	}
}

func TestRollback(t *testing.T) {
	t.Parallel()
	s, good := newSite(t, t.TempDir()), files{"app": "1", "both": "1", "deleted": "1"}.git("cdeleted")
	must(t, errors.Join(s.deploy(files{"earlier": "1"}), s.deploy(good)))
	must(t, s.deploy(files{"app": "2", "both": "2", "new/code": "1", "edited": "1", "photo": "1"}.git("iphoto")))
	write(t, s.volume, files{"edited": "2", "both": "3"})
	s.expectOutcome(s.rollBack(good, 2), nil, true)
	s.expect(files{"app": "1", "both": "3", "deleted": "1", "earlier": "1", "edited": "2", "photo": "1"})
	if _, err := os.Stat(filepath.Join(s.volume, "new")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the folder that has become empty: got %v", err)
	}
}

func TestFetchedFilesStayTheTasks(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	must(t, s.deploy(files{"db": "sample"}))
	write(t, s.volume, files{"db": "rows"})
	must(t, s.deploy(files{"db": "rows"}))
	s.expectOutcome(s.deploy(files{"db": "sample"}), []string{"db"}, false)
	s.expectOutcome(s.deploy(files{"db": "other"}.git("idb")), nil, true)
	s.expect(files{"db": "rows"})
	must(t, s.deploy(files{"db": "edited"}))
	s.expect(files{"db": "edited"})
}

// interrupt leaves a volume as if the update to a seed had ended after some of its files.
func (s *site) interrupt(seed, undone files) {
	record, intent := filepath.Join(s.volume, recordFile), filepath.Join(s.volume, intentFile)
	last, err := os.ReadFile(record)
	must(s, errors.Join(err, s.deploy(seed), os.Rename(record, intent), os.WriteFile(record, last, 0o600)))
	write(s, s.volume, undone)
}

func TestInterruptedUpdate(t *testing.T) {
	t.Parallel()
	first, second := files{"a": "1", "b": "1", "old": "1"}, files{"a": "2", "b": "2", "new": "1"}
	for _, c := range []struct {
		next     files
		restores int64
	}{{first, 1}, {second, 0}, {files{"a": "3", "b": "3", "new": "3"}, 0}} {
		s := newSite(t, t.TempDir())
		must(t, s.deploy(first.git("cold")))
		s.interrupt(second.git(), files{"b": "1", draft + "/b": "2"})
		must(t, s.rollBack(c.next.git(), c.restores))
		s.expect(c.next)
	}
	s := newSite(t, t.TempDir())
	s.fill = SeedFile
	must(t, s.deploy(files{"conf": "old text"}))
	s.interrupt(files{"conf": "new line"}, files{"conf": "new text", draft + "/conf": "new line"})
	must(t, s.rollBack(files{"conf": "old text"}, 1))
	s.expect(files{"conf": "old text"})
}

// Release 0.3.0 stored only a total of the files, and 0.2.0 nothing.
func TestVolumeOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	const total = "20 dece1326a4ccb4b7" // what 0.3.0 stores for the first files
	first, next := files{"app": "1", "bin/run": "#!", "link": "->app"}, files{"app": "2", "bin/run": "#!", "link": "->app", "new": "1"}
	for name, c := range map[string]struct {
		total     string
		written   files
		conflicts []string
	}{
		"unchanged": {total: total},
		"frozen":    {total: total, written: files{"cache/app": "x"}},
		"changed":   {total: total, written: files{"app": "3"}, conflicts: []string{"app"}},
		"no total":  {conflicts: []string{"app"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, want := newSite(t, t.TempDir()), maps.Clone(next)
			write(t, s.volume, first)
			write(t, s.volume, c.written)
			must(t, unix.Setxattr(s.volume, seedAttribute, []byte(c.total), 0))
			must(t, unix.Setxattr(s.volume, filesAttribute, []byte(c.total), 0))
			if s.expectOutcome(s.deploy(next), c.conflicts, false); c.conflicts != nil {
				s.expectOutcome(s.launch(next, User{Syncs: true}), nil, true) // a stored job still starts
				want = maps.Clone(first)
			}
			maps.Copy(want, c.written)
			s.expect(want)
		})
	}
}

func TestTamperedRecord(t *testing.T) {
	t.Parallel()
	for _, record := range []string{"junk", "->app", recordHeader + "1\x000 -1 2 0 0 /\x00", recordHeader + "1\x001 1 4 0 0 ../x\x00"} {
		s := newSite(t, t.TempDir())
		must(t, s.deploy(files{"app": "1"}))
		write(t, s.volume, files{recordFile: record, "app": "rows"})
		s.expectOutcome(s.deploy(files{"app": "2"}.git()), []string{"app"}, false)
	}
}

func TestEmptySeedLeavesTheVolumeEmpty(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	must(t, s.deploy(files{}.git()))
	if entries, err := os.ReadDir(s.volume); err != nil || len(entries) > 0 {
		t.Errorf("got %v and %v", entries, err)
	}
}

func TestSeededFileKeepsItsInode(t *testing.T) {
	t.Parallel()
	s, mounted := newSite(t, t.TempDir()), filepath.Join(t.TempDir(), "conf")
	s.fill = SeedFile
	must(t, s.deploy(files{"conf": "a long line"}))
	must(t, os.Link(filepath.Join(s.volume, "conf"), mounted))
	must(t, s.deploy(files{"conf": "short"}))
	if got, _ := os.ReadFile(mounted); string(got) != "short" {
		t.Errorf("got %q", got)
	}
}
