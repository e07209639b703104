//go:build linux

package fill

import (
	"errors"
	"hash/crc64"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrChanged means that a volume doesn't get the files of its seed. The task can use the volume as it is.
var ErrChanged = errors.New("the volume keeps its files instead of the uploaded ones, because a task has changed something in it")

// seedAttribute is the extended attribute of a volume's top folder that has the summary of its last seed.
const seedAttribute = "user.mezzo.seed"

// Seed copies a folder of the sandbox to a volume, if that is empty or still has exactly the files of an earlier seed. Both are
// descriptors. The first files belong to the user, and later files to the volume's owner.
func Seed(volume, folder int, u User) error { return seed(volume, folder, u, (*filler).moveFiles) }

// SeedFile is like Seed, for a folder whose only file is mounted by itself. The file keeps its inode, because other containers
// may have mounted it.
func SeedFile(volume, folder int, u User) error {
	return seed(volume, folder, u, (*filler).rewriteFiles)
}

// replacer puts the files of a volume's draft in place of the old files.
type replacer func(f *filler, volume *os.Root, old []string) error

func seed(volume, folder int, u User, replace replacer) error {
	f := newFiller(u)
	f.ownsAll = true
	if err := f.fillEmpty(volume, folder); err != nil {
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
	defer to.Close() //nolint:errcheck // it only names the folder
	return unlessRefused(f.update(from, to, replace))
}

func (f *filler) update(from, to *os.Root, replace replacer) error {
	top, err := to.Open(".")
	if err != nil {
		return err
	}
	defer top.Close() //nolint:errcheck // only read
	waitForLock(top)
	last := lastSeed(top)
	next, _, err := f.summarize(from, math.MaxInt64)
	if err != nil || next == last {
		return err
	}
	switch found, _, err := f.summarize(to, max(last.size, next.size)); {
	case err != nil:
		return ErrChanged // it's too large, or a task is changing it right now
	case found == next:
	case found != last:
		return ErrChanged
	default:
		if err := f.replaceUnchanged(from, to, last, replace); err != nil {
			return err
		}
	}
	_ = unix.Fsetxattr(int(top.Fd()), seedAttribute, []byte(next.String()), 0) // without it, the volume is never updated
	return nil
}

// replaceUnchanged copies the seed to a draft first. So a full disk damages nothing, and the last check comes just before the change.
func (f *filler) replaceUnchanged(from, to *os.Root, last summary, replace replacer) error {
	if err := errors.Join(to.RemoveAll(draft), to.Mkdir(draft, 0o700)); err != nil {
		return err
	}
	defer to.RemoveAll(draft) //nolint:errcheck // a later update tries again
	if err := f.copyFolder(from, to, ".", draft); err != nil {
		return err
	}
	found, old, err := f.summarize(to, last.size)
	if err != nil || found != last {
		return ErrChanged
	}
	return replace(f, to, old)
}

// moveFiles keeps the folders that the seed still has or that had no files, because other containers may have mounts on them.
func (f *filler) moveFiles(volume *os.Root, old []string) error {
	for _, name := range old {
		for ; name != "."; name = path.Dir(name) {
			info, err := volume.Lstat(path.Join(draft, name))
			if err == nil && info.IsDir() == isFolder(volume, name) || volume.Remove(name) != nil {
				break
			}
		}
	}
	return fs.WalkDir(volume.FS(), draft, func(source string, entry fs.DirEntry, err error) error {
		f.countFile()
		name := strings.TrimPrefix(source, draft+"/")
		if err != nil || entry.IsDir() && isFolder(volume, name) {
			return err
		}
		if err := volume.Rename(source, name); err != nil || !entry.IsDir() {
			return err
		}
		return fs.SkipDir
	})
}

func isFolder(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	return err == nil && info.IsDir()
}

func (f *filler) rewriteFiles(volume *os.Root, old []string) error {
	if len(old) != 1 {
		return ErrChanged
	}
	in, err := volume.OpenFile(path.Join(draft, old[0]), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := volume.OpenFile(old[0], os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.copyBytes(out, in), out.Truncate(info.Size()), out.Chmod(info.Mode().Perm()), out.Close())
}

// summary stands for the names and contents of a folder's files, and for which of them are executable. Owners and times don't count,
// because entrypoints often change them. Neither do empty folders, because mount points leave them behind.
type summary struct {
	size     int64 // of the names and contents
	checksum uint64
}

func (s summary) String() string {
	return strconv.FormatInt(s.size, 10) + " " + strconv.FormatUint(s.checksum, 16)
}

// lastSeed returns the summary that a volume has stored. Without one, no folder matches the result.
func lastSeed(top *os.File) summary {
	var buffer [64]byte
	n, _ := unix.Fgetxattr(int(top.Fd()), seedAttribute, buffer[:])
	first, second, _ := strings.Cut(string(buffer[:max(n, 0)]), " ")
	size, sizeErr := strconv.ParseInt(first, 10, 64)
	checksum, checksumErr := strconv.ParseUint(second, 16, 64)
	if sizeErr != nil || checksumErr != nil {
		return summary{size: -1}
	}
	return summary{size, checksum}
}

// summarize also returns the names of the files. It gives up beyond a size, so that a launch never reads a whole database.
func (f *filler) summarize(folder *os.Root, limit int64) (s summary, names []string, err error) {
	hash := crc64.New(crc64.MakeTable(crc64.ECMA)) // SHA-256 would make every container's mezzo-init larger
	err = fs.WalkDir(folder.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		f.countFile()
		if err == nil && entry.IsDir() && (name == draft || name == "lost+found") {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := folder.Lstat(name)
		if err != nil {
			return err
		}
		if s.size += int64(len(name)) + info.Size(); s.size > limit {
			return ErrChanged
		}
		names = append(names, name)
		return f.hashFile(hash, folder, name, info)
	})
	s.checksum = hash.Sum64()
	return s, names, err
}

func (f *filler) hashFile(hash io.Writer, folder *os.Root, name string, info fs.FileInfo) error {
	kind := info.Mode() & (fs.ModeType | 0o100)
	_, _ = io.WriteString(hash, name+"\x00"+kind.String()+strconv.FormatInt(info.Size(), 10)+"\x00") // hashes never fail
	if kind.Type() == fs.ModeSymlink {
		link, err := folder.Readlink(name)
		_, _ = io.WriteString(hash, link)
		return err
	}
	if !kind.IsRegular() {
		return nil
	}
	file, err := folder.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // a task may have just made it a pipe
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	return f.copyBytes(hash, io.LimitReader(file, info.Size()))
}
