//go:build linux

package fill

import (
	"errors"
	"hash/crc64"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Notice is a nonfatal error that explains why a volume's files differ from its seed. The task can still use the volume.
type Notice string

func (n Notice) Error() string { return string(n) }

// Seed and SeedFile return these notices.
const (
	ErrChanged  Notice = "the volume keeps its files instead of the uploaded ones, because a task may have changed something in it"
	ErrEmpty    Notice = "the volume keeps its files, because the upload is empty"
	ErrConflict Notice = "the volume keeps its files, because the upload has a file in place of a folder, or the reverse"
	ErrLeftover Notice = "the volume is updated, but also keeps the files that the upload no longer has"
)

// These extended attributes on a volume's top folder store fingerprints of the seeded files. They're set only right after a seed
// is copied, and not when the volume merely matches the seed. In that case, the files may be a task's own output, which a user
// then uploaded as the seed.
const (
	seedAttribute  = "user.mezzo.seed"  // the last seed
	filesAttribute = "user.mezzo.files" // the last seed, plus files left over from earlier seeds
)

// Seed copies a sandbox folder (the seed) to an empty volume. The first two arguments are file descriptors. The copied
// files belong to the user.
//
// If u.Syncs is set, Seed also updates a volume whose files all came from earlier seeds and haven't changed. The
// updated files belong to the volume's owner. Seed never deletes a file, because the volume may hold the only copy.
func Seed(volume, folder int, u User) error { return seed(volume, folder, u, (*filler).moveFiles) }

// SeedFile is like Seed, but for a folder with a single file that is bind-mounted on its own. It rewrites the file in
// place, because other containers may have mounted the file's inode.
func SeedFile(volume, folder int, u User) error {
	return seed(volume, folder, u, (*filler).rewriteFiles)
}

// replacer replaces a volume's old files with the files in its draft folder.
type replacer func(f *filler, volume *os.Root, old listing) error

func seed(volume, folder int, u User, replace replacer) error {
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
	return unlessRefused(f.update(from, to, replace))
}

func (f *filler) update(from, to *os.Root, replace replacer) error {
	top, err := to.Open(".")
	if err != nil {
		return err
	}
	defer top.Close() //nolint:errcheck // only read
	waitForLock(top)
	lastSeed, lastFiles := stored(top, seedAttribute), stored(top, filesAttribute)
	next, err := f.list(from, math.MaxInt64)
	if err != nil || next.sum() == lastSeed {
		return err
	}
	old, err := f.list(to, max(lastFiles.size, next.sum().size))
	switch found := old.sum(); {
	case err != nil:
		return ErrChanged // the volume is larger than expected, or a task is changing it right now
	case found == next.sum():
		return nil
	case found != lastFiles && found != lastSeed: // lastSeed also counts as unchanged, because the user may have deleted the leftover files
		return ErrChanged
	case next.bytes() == 0 && old.bytes() > 0:
		return ErrEmpty
	}
	all := maps.Clone(old)
	maps.Copy(all, next)
	if all.hasConflict() {
		return ErrConflict
	}
	if err := f.replaceUnchanged(from, to, old, replace); err != nil {
		return err
	}
	mark(int(top.Fd()), next, all)
	if len(all) > len(next) {
		return ErrLeftover
	}
	return nil
}

// mark stores fingerprints of the seeded files in the volume's extended attributes. If that fails, Seed just won't update the volume later.
func mark(top int, seed, all listing) {
	_ = unix.Fsetxattr(top, filesAttribute, []byte(all.sum().String()), 0)
	_ = unix.Fsetxattr(top, seedAttribute, []byte(seed.sum().String()), 0)
}

// replaceUnchanged replaces the volume's files if they match the old listing. It stages the new files, in case the disk fills up.
func (f *filler) replaceUnchanged(from, to *os.Root, old listing, replace replacer) error {
	if err := errors.Join(to.RemoveAll(draft), to.Mkdir(draft, 0o700)); err != nil {
		return err
	}
	defer to.RemoveAll(draft) //nolint:errcheck // a later update tries again
	if err := f.copyFolder(from, to, ".", draft); err != nil {
		return err
	}
	if found, err := f.list(to, old.sum().size); err != nil || found.sum() != old.sum() {
		return ErrChanged
	}
	return replace(f, to, old)
}

// moveFiles moves the draft's files into place. It keeps the existing folders, because other containers may have mounts on them.
func (f *filler) moveFiles(volume *os.Root, _ listing) error {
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

func (f *filler) rewriteFiles(volume *os.Root, old listing) error {
	if len(old) != 1 {
		return ErrChanged
	}
	name := slices.Collect(maps.Keys(old))[0]
	in, err := volume.OpenFile(path.Join(draft, name), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := volume.OpenFile(name, os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.copyBytes(out, in), out.Truncate(info.Size()), out.Chmod(info.Mode().Perm()), out.Close())
}

// summary is a fingerprint of the names, contents and executable bits of a folder's files. It ignores owners and times,
// because entrypoints often change them. It also ignores empty folders, because mount points leave them behind.
type summary struct {
	size     int64 // the total size of the names and contents
	checksum uint64
}

func (s summary) String() string {
	return strconv.FormatInt(s.size, 10) + " " + strconv.FormatUint(s.checksum, 16)
}

// listing maps the name of each file in a folder to the file's summary.
type listing map[string]summary

func (l listing) sum() (all summary) {
	for _, file := range l {
		all.size += file.size
		all.checksum += file.checksum
	}
	return all
}

func (l listing) bytes() (size int64) {
	for name, file := range l {
		size += file.size - int64(len(name))
	}
	return size
}

func (l listing) hasConflict() bool {
	for name := range l {
		for folder := path.Dir(name); folder != "."; folder = path.Dir(folder) {
			if _, isFile := l[folder]; isFile {
				return true
			}
		}
	}
	return false
}

// stored reads a summary from a volume's extended attribute. If there is none, it returns a summary that matches no folder.
func stored(top *os.File, attribute string) summary {
	var buffer [64]byte
	n, _ := unix.Fgetxattr(int(top.Fd()), attribute, buffer[:])
	first, second, _ := strings.Cut(string(buffer[:max(n, 0)]), " ")
	size, sizeErr := strconv.ParseInt(first, 10, 64)
	checksum, checksumErr := strconv.ParseUint(second, 16, 64)
	if sizeErr != nil || checksumErr != nil {
		return summary{size: -1}
	}
	return summary{size, checksum}
}

// list summarizes a folder's files. It gives up after limit bytes, so that a launch never reads a whole database.
func (f *filler) list(folder *os.Root, limit int64) (files listing, err error) {
	files = listing{}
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
		size := int64(len(name)) + info.Size()
		if limit -= size; limit < 0 {
			return ErrChanged
		}
		hash.Reset()
		err = f.hashFile(hash, folder, name, info)
		files[name] = summary{size, hash.Sum64()}
		return err
	})
	return files, err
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
	file, err := folder.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // don't block if a task has just replaced the file with a pipe
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	return f.copyBytes(hash, io.LimitReader(file, info.Size()))
}
