//go:build linux

package fill

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// Notice is a nonfatal error that explains why a volume's files differ from its seed. The task can still use the volume.
type Notice string

func (n Notice) Error() string { return string(n) }

// Conflict has the files that both a task and the user have changed. The volume is as it was, and the task must not start.
type Conflict []string

func (c Conflict) Error() string {
	return "both you and a service have changed " + someOf(c) + ", so no file was updated. To keep the service's copy, " +
		"fetch it with `mezzo cp`, or make Git ignore it. To use yours, send it with `mezzo cp`. Then deploy again"
}

// someOf lists as many names as fit into a task's status message.
func someOf(names []string) string {
	const most = 4
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and " + strconv.Itoa(len(names)-most) + " more"
	}
	return strings.Join(names, ", ")
}

// OrderIn returns the order in a task's environment. It's zero for a task that no deployment waits for.
func OrderIn(env []string) (o syncproto.Order) {
	for _, variable := range env {
		if value, found := strings.CutPrefix(variable, syncproto.Variable+"="); found {
			deployed, restores, _ := strings.Cut(value, " ")
			o = syncproto.Order{Deployed: number(deployed), Restores: number(restores)}
		}
	}
	return o
}

// Seed copies a sandbox folder (the seed) to an empty volume. The first two arguments are file descriptors. The copied
// files belong to the user. If u.Syncs is set, Seed also merges the seed into a volume that has files; see merge.
func Seed(volume, folder int, u User) error { return seed(volume, folder, u, false) }

// SeedFile is like Seed, but for a folder with a single file that is bind-mounted on its own. It rewrites the file in
// place, because other containers may have mounted the file's inode.
func SeedFile(volume, folder int, u User) error { return seed(volume, folder, u, true) }

// update brings a seed's changes into a volume.
type update struct {
	*filler

	seed, volume *os.Root
	top          *os.File // the volume's top folder, locked
	order        syncproto.Order
	inPlace      bool
	next         listing // the seed's files
	hasGit       bool
	git          map[string]bool // the facts in syncproto.GitFile
}

func seed(volume, folder int, u User, inPlace bool) error {
	f := newFiller(u)
	f.isSeed = true
	if err := f.fillEmpty(volume, folder); err != nil || !u.Syncs {
		return err
	}
	var s unix.Stat_t
	if err := unix.Fstat(volume, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFDIR || !f.trusted && !f.mayWrite(s.Uid, s.Gid, s.Mode) {
		return err
	}
	if f.trusted {
		f.uid, f.gid = int(s.Uid), int(s.Gid)
	}
	from, err := open(folder)
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // only read
	to, err := open(volume)
	if err != nil {
		return unlessRefused(err)
	}
	defer to.Close() //nolint:errcheck // a directory handle has nothing to flush
	top, err := to.Open(".")
	if err != nil {
		return unlessRefused(err)
	}
	defer top.Close() //nolint:errcheck // only read
	waitForLock(top)
	return (&update{filler: f, seed: from, volume: to, top: top, order: u.Order, inPlace: inPlace}).run()
}

func (u *update) run() error {
	last, err := u.recover()
	if err != nil || last.deployed > u.order.Deployed { // an older release's task may restart during an update
		return err
	}
	if u.next, err = u.list(u.seed, nil, math.MaxInt64); err != nil {
		return err
	}
	u.readGitFacts()
	if last.files == nil {
		last.files = u.inferBase()
	}
	m := u.merge(last.files)
	// Only a new deployment may fail. After any other launch, there would be no version to go back to.
	isNew := u.order.Deployed != 0 && u.order.Restores == 0
	if isNew && len(m.conflicts) > 0 {
		return Conflict(m.conflicts)
	}
	if len(last.files) == 0 && len(m.conflicts) > 0 { // without a base, the rest of the update would mix two releases
		return Notice("the volume keeps its files, because a task may have changed " + someOf(m.conflicts))
	}
	if err = u.commit(m, last); err != nil && !isNew && unlessRefused(err) == nil {
		return Notice("the volume keeps its files: " + err.Error())
	}
	if err != nil || len(m.conflicts)+len(m.kept) == 0 {
		return err
	}
	return Notice("the volume keeps its own copy of " + someOf(append(m.conflicts, m.kept...)))
}

func (u *update) readGitFacts() {
	text, err := u.seed.ReadFile(syncproto.GitFile)
	u.hasGit, u.git = err == nil, map[string]bool{}
	for fact := range strings.SplitSeq(string(text), "\x00") {
		u.git[fact] = true
	}
}

// commit carries out a merge. It stages the new files first, in case the disk fills up, and stores its intent; see recover.
func (u *update) commit(m *merge, last record) error {
	next := record{u.order.Deployed, m.result}
	if len(m.removals)+len(m.writes) == 0 {
		// A volume without files gets no record, because programs like initdb need an empty folder.
		if len(next.files) > 0 && (next.deployed != last.deployed || !maps.Equal(next.files, last.files)) {
			_ = u.save(next, recordFile) // a task must start on a full volume, too
		}
		return nil
	}
	if err := u.stage(m.writes); err != nil {
		return errors.Join(err, u.volume.RemoveAll(draft))
	}
	if again := u.merge(last.files); !slices.Equal(again.removals, m.removals) || !slices.Equal(again.writes, m.writes) {
		return errors.Join(errors.New("a task has changed the files during the update"), u.volume.RemoveAll(draft))
	}
	if err := errors.Join(u.save(last, recordFile), u.save(next, intentFile)); err != nil { // last may have been inferred
		return err
	}
	if err := u.apply(m); err != nil {
		return err
	}
	return errors.Join(u.volume.Rename(intentFile, recordFile), u.volume.RemoveAll(draft))
}

// stage copies some of the seed's files into the draft folder, and writes them to disk.
func (u *update) stage(names []string) error {
	if err := errors.Join(u.volume.RemoveAll(draft), u.volume.Mkdir(draft, 0o700)); err != nil {
		return err
	}
	staged, err := u.volume.OpenRoot(draft)
	if err != nil {
		return err
	}
	defer staged.Close() //nolint:errcheck // a directory handle has nothing to flush
	for _, name := range names {
		if u.next[name].is(directory) {
			continue
		}
		if err := cmp.Or(staged.MkdirAll(path.Dir(name), 0o700), u.copyEntry(u.seed, staged, name)); err != nil {
			return err
		}
	}
	return unix.Syncfs(int(u.top.Fd()))
}

// apply changes the volume's files. It keeps the existing folders, because other containers may have mounts on them.
func (u *update) apply(m *merge) error {
	for _, name := range m.removals {
		if err := u.volume.RemoveAll(name); err != nil {
			return err
		}
		for folder := path.Dir(name); folder != "." && !u.next[folder].is(directory); folder = path.Dir(folder) {
			_ = u.volume.Remove(folder) // it stays if it has other files
		}
	}
	for _, name := range m.writes {
		if err := u.install(name); err != nil {
			return err
		}
	}
	return unix.Syncfs(int(u.top.Fd()))
}

// install puts one of the seed's files or folders into the volume, along with the folders above it that a task has removed.
func (u *update) install(name string) error {
	u.countFile()
	if folder := path.Dir(name); !u.has(folder) {
		if err := u.install(folder); err != nil {
			return err
		}
	}
	if u.inPlace && u.has(name) {
		return u.rewrite(name)
	}
	if !u.next[name].is(directory) {
		return u.volume.Rename(path.Join(draft, name), name)
	}
	info, err := u.seed.Lstat(name)
	if err = cmp.Or(err, u.volume.Mkdir(name, 0o700)); err != nil {
		return err
	}
	return u.copyAttributes(info, u.volume, name)
}

func (u *update) has(name string) bool {
	_, err := u.volume.Lstat(name)
	return err == nil
}

// rewrite copies a staged file into the volume's file of that name, and then removes the staged file.
func (u *update) rewrite(name string) error {
	in, info, err := u.openRegular(path.Join(draft, name), os.O_RDONLY)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read
	out, _, err := u.openRegular(name, os.O_WRONLY)
	if err != nil {
		return err
	}
	if err := errors.Join(u.copyBytes(out, in), out.Truncate(info.Size()), out.Chmod(info.Mode().Perm()), out.Close()); err != nil {
		return err
	}
	return u.volume.Remove(path.Join(draft, name))
}

// openRegular opens one of the volume's files, unless a task has put a symlink or a pipe in its place.
func (u *update) openRegular(name string, flag int) (*os.File, fs.FileInfo, error) {
	info, err := u.volume.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || !u.mayChange(info) {
		return nil, nil, cmp.Or(err, errors.New(name+" isn't a regular file of the task's user"))
	}
	file, err := u.volume.OpenFile(name, flag|unix.O_NONBLOCK, 0)
	return file, info, err
}
