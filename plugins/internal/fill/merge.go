//go:build linux

package fill

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// merge is the plan for a three-way merge of whole files: the last seed is the base, the new seed has the user's
// changes, and the volume has the tasks'.
type merge struct {
	view

	result           listing
	removals, writes []string
	conflicts, kept  []string // both sides have changed these files; Git ignores those that are kept
	databases        []string
}

func (u *update) merge(base listing) *merge {
	m := &merge{view: u.newView(), result: listing{}}
	maps.Copy(m.result, base)
	for name := range u.next {
		folder, file := path.Split(name)
		if slices.Contains(databaseMarkers[:], file) && !m.matches(name, entry{}) {
			m.databases = append(m.databases, folder)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(base)) {
		if _, stays := u.next[name]; !stays {
			m.drop(name, base[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(u.next)) {
		m.bring(name, base[name], u.next[name])
	}
	return m
}

// drop plans what happens to a file that the new seed lacks. Its absence doesn't mean that the user has deleted it: a
// colleague's checkout lacks what Git doesn't track, and the volume may have the only copy.
func (m *merge) drop(name string, was entry) {
	isDeleted := was.is(committed) && m.hasGit // this needs no history, so it works in a shallow clone
	isUndone := m.order.Restores != 0 && was.brought > m.order.Restores && !was.is(ignored|adopted)
	switch {
	case was.is(directory):
		delete(m.result, name)
	case (isDeleted || isUndone) && !m.git[syncproto.Missing+name] && m.matches(name, was):
		m.removals, m.gone[name] = append(m.removals, name), true
		delete(m.result, name)
	}
}

// bring plans what happens to one of the new seed's files.
func (m *merge) bring(name string, was, want entry) {
	want = m.withHistory(name, was, want)
	isStale := was.is(adopted) && (want.is(ignored) || want.checksum == was.before)
	switch {
	case want.checksum == was.checksum:
		want.flags, want.before = want.flags|was.flags&adopted, was.before
	case !isStale && m.matches(name, was) && m.isReplaceable(name, was, want):
		if was != (entry{}) && was.is(directory) != want.is(directory) {
			m.removals, m.gone[name] = append(m.removals, name), true
		}
		m.writes = append(m.writes, name)
	case m.matches(name, want):
		want.flags, want.before = want.flags|adopted, was.checksum
	case want.is(ignored):
		m.kept, want = append(m.kept, name), was
	default:
		m.conflicts, want = append(m.conflicts, name), was
	}
	if want != (entry{}) {
		m.result[name] = want
	}
}

// withHistory adds what Git and the previous seeds say about a file.
func (m *merge) withHistory(name string, was, want entry) entry {
	if want.brought = was.brought; was == (entry{}) {
		want.brought = m.order.Deployed
	}
	switch {
	case m.git[syncproto.Committed+name]:
		want.flags |= committed
	case m.git[syncproto.Ignored+name]:
		want.flags |= ignored
	case !m.hasGit && want.checksum == was.checksum:
		want.flags |= was.flags & (committed | ignored)
	}
	return want
}

// databaseMarkers are in the data folders of PostgreSQL, MySQL, MongoDB, and LevelDB or RocksDB.
var databaseMarkers = [...]string{"PG_VERSION", "ibdata1", "WiredTiger", "CURRENT"}

// isReplaceable reports whether nothing is lost if a file that no task has changed is replaced. A database's files make
// sense only together, so a mix of the user's and the service's would destroy it.
func (m *merge) isReplaceable(name string, was, want entry) bool {
	isJournal := func(suffix string) bool { return strings.HasSuffix(name, suffix) || !m.matches(name+suffix, entry{}) }
	isInside := func(folder string) bool { return strings.HasPrefix(name, folder) }
	isPlaceholder := want.size == int64(len(name)) && was.size > want.size // as after `touch` in a fresh checkout
	if want.is(ignored) && (isPlaceholder || slices.ContainsFunc(m.databases, isInside) || isJournal("-wal") || isJournal("-journal")) {
		return false
	}
	return !was.is(directory) || fs.WalkDir(m.volume.FS(), name, func(inner string, found fs.DirEntry, err error) error {
		if err == nil && !found.IsDir() && !m.gone[inner] {
			return fs.ErrExist
		}
		return err
	}) == nil
}

// view shows a volume without the files that are gone. It never looks through a symlink.
type view struct {
	*update

	folders, gone map[string]bool // folders caches the names that are known to be folders
}

func (u *update) newView() view { return view{u, map[string]bool{".": true}, map[string]bool{}} }

// matches reports whether the volume has a file as an entry describes it. Modes don't count, because entrypoints often change them.
func (v view) matches(name string, e entry) bool {
	info, err := v.lstat(name)
	if err != nil || e == (entry{}) {
		return e == (entry{}) && errors.Is(err, fs.ErrNotExist)
	}
	if sizeOf(name, info) != e.size {
		return false
	}
	found, err := v.describe(v.volume, name, info, e.is(executable))
	return err == nil && found.checksum == e.checksum
}

func (v view) lstat(name string) (fs.FileInfo, error) {
	if folder := path.Dir(name); !v.folders[folder] {
		if info, err := v.lstat(folder); err != nil || !info.IsDir() {
			return nil, cmp.Or[error](err, syscall.ENOTDIR)
		}
		v.folders[folder] = true
	}
	info, err := v.volume.Lstat(name)
	switch {
	case v.gone[name]:
		return nil, fs.ErrNotExist
	case err == nil && !v.mayChange(info):
		return nil, fs.ErrPermission
	}
	return info, err
}

// mayChange keeps a task that isn't trusted from changing other users' files through an update.
func (f *filler) mayChange(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return f.trusted || ok && f.mayWrite(s.Uid, s.Gid, s.Mode)
}
