//go:build linux

// Package fill copies the contents of an image's folder into the empty volume that's mounted there, as Docker does. A volume mounted
// over a sandbox folder is filled from that folder, called the seed. The package has few imports, because mezzo-init links it.
package fill

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// User is the user of a container's command.
type User struct {
	UID, GID int  // the user's IDs on the machine
	IsRoot   bool // the user is root inside the container
	Trusted  bool // the image is trusted, so its files keep their owners when copied; a seed's files never do
	Syncs    bool // the task wants a nonempty volume to be updated from its sandbox folder (the seed)

	Order syncproto.Order // see OrderIn
}

// draft is the staging folder in a volume. A launch may be killed while copying, so a volume with only this folder counts as empty.
const draft = ".mezzo-draft"

// copied marks the staging folder as complete. After a crash, it lets the next launch finish moving the staged files into place.
const copied = draft + "/" + draft

// filler copies files from an image to a volume. It uses os.Root, because other containers may add symlinks to the volume meanwhile.
type filler struct {
	uid, gid int  // the IDs of the command's user
	isRoot   bool // the user is root inside the container
	trusted  bool // the image is trusted, so its files keep their owners when copied; a seed's files never do
	isSeed   bool // the files aren't the image's, so their owners mean nothing in the container
	filled   bool // the volume was empty, and now has the files
	buffer   []byte
	files    int

	isHome       bool // the volume gets homeMark
	onlyDotFiles bool // the volume gets only the folder's dot files, which then belong to the user
}

// Volume gives an empty volume the content, owner and mode of the image's folder. The arguments volume and folder are
// file descriptors. Pass -1 for folder if the image has no such folder.
func Volume(volume, folder int, u User) error {
	return newFiller(u).fillEmpty(volume, folder)
}

func newFiller(u User) *filler {
	return &filler{uid: u.UID, gid: u.GID, isRoot: u.IsRoot, trusted: u.Trusted}
}

func (f *filler) fillEmpty(volume, folder int) error {
	var s unix.Stat_t
	if err := unix.Fstat(volume, &s); err != nil || s.Mode&unix.S_IFMT != unix.S_IFDIR || !f.trusted && !f.mayWrite(s.Uid, s.Gid, s.Mode) {
		return err
	}
	to, err := open(volume)
	if err != nil {
		return unlessRefused(err)
	}
	defer to.Close() //nolint:errcheck // a directory handle has nothing to flush
	lock, err := lockIfUnfilled(to)
	if lock == nil {
		return unlessRefused(err)
	}
	defer lock.Close() //nolint:errcheck // only read
	if isCopied(to) {
		return unlessRefused(moveUp(to, int(lock.Fd())))
	}
	from, _ := open(folder) // from is nil unless the descriptor refers to a folder
	if from == nil || f.onlyDotFiles {
		// With no owner to copy, make the user the owner if the volume is sticky (created for an unknown user) or the user can't write to it.
		if f.trusted && f.uid != 0 && (s.Mode&unix.S_ISVTX != 0 || !f.mayWrite(s.Uid, s.Gid, s.Mode)) {
			err = to.Chown(".", f.uid, f.gid)
		}
	}
	if from == nil || unlessRefused(err) != nil {
		return unlessRefused(err)
	}
	defer from.Close() //nolint:errcheck // only read
	return f.copyAll(from, to, int(lock.Fd()))
}

func open(folder int) (*os.Root, error) {
	return os.OpenRoot("/proc/thread-self/fd/" + strconv.Itoa(folder) + "/.")
}

// unlessRefused returns nil if the error means that root can't change the volume, as with NFS root_squash. The volume is then used as is.
func unlessRefused(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// lockIfUnfilled opens a volume's top folder and locks it against other launches. It returns nil if the volume is already filled.
func lockIfUnfilled(volume *os.Root) (*os.File, error) {
	folder, err := volume.Open(".")
	if err != nil {
		return nil, err
	}
	if isEmpty(folder) || isCopied(volume) {
		waitForLock(folder)
		if isEmpty(folder) || isCopied(volume) {
			return folder, nil
		}
	}
	return nil, folder.Close()
}

// waitForLock takes an exclusive lock on a folder. It ignores errors, because not every file system has locks.
func waitForLock(folder *os.File) {
	for err := error(unix.EINTR); errors.Is(err, unix.EINTR); {
		err = unix.Flock(int(folder.Fd()), unix.LOCK_EX)
	}
}

func isCopied(volume *os.Root) bool {
	_, err := volume.Lstat(copied)
	return err == nil
}

func isEmpty(folder *os.File) bool {
	_, _ = folder.Seek(0, io.SeekStart)
	names, err := folder.Readdirnames(len(ownNames) + 1)
	return (err == nil || errors.Is(err, io.EOF)) && !slices.ContainsFunc(names, func(name string) bool { return !isOwn(name) })
}

func (f *filler) mayWrite(uid, gid, mode uint32) bool {
	return int(uid) == f.uid || int(gid) == f.gid && mode&0o020 != 0 || mode&0o002 != 0
}

// copyAll copies a folder to a volume. The last argument is a file descriptor for the volume's top folder.
func (f *filler) copyAll(from, to *os.Root, top int) error {
	info, err := from.Stat(".")
	if err != nil {
		return err
	}
	if err := errors.Join(to.RemoveAll(recordFile), to.RemoveAll(intentFile), to.RemoveAll(draft), to.Mkdir(draft, 0o700)); err != nil {
		return unlessRefused(err)
	}
	defer to.RemoveAll(draft) //nolint:errcheck // a later launch tries again
	if err := f.copyFolder(from, to, ".", draft); err != nil {
		return err
	}
	if f.trusted && !f.onlyDotFiles {
		// If the user can't write to the image's folder, the volume would be useless. So unlike Docker, make the user the volume's owner.
		if s, ok := info.Sys().(*syscall.Stat_t); ok && !f.isRoot && !f.mayWrite(s.Uid, s.Gid, s.Mode) {
			s.Uid, s.Gid = uint32(f.uid), uint32(f.gid) //nolint:gosec // IDs
		}
		if err := f.copyAttributes(info, to, "."); err != nil {
			return err
		}
	}
	if f.isSeed {
		if err := f.mark(from, top); err != nil {
			return err
		}
	}
	if f.isHome {
		err = to.WriteFile(draft+"/"+homeMark, nil, 0o644)
	}
	f.filled = true
	if err := errors.Join(err, to.MkdirAll(copied, 0o700)); err != nil {
		return err
	}
	return moveUp(to, top)
}

func moveUp(volume *os.Root, top int) error {
	fd, err := unix.Openat(top, draft, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	folder := os.NewFile(uintptr(fd), draft) //nolint:gosec // a descriptor
	defer folder.Close()                     //nolint:errcheck // only read
	names, err := folder.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		if unix.Fstatat(top, name, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW) == nil { // don't overwrite; RENAME_NOREPLACE fails on NFS
			continue
		}
		if err := unix.Renameat(fd, name, top, name); err != nil {
			return err
		}
	}
	_, _ = volume.Remove(copied), volume.Remove(draft) // not RemoveAll, because anything else in them may belong to a task
	return nil
}

// copyFolder copies the contents of the folder from/source to the folder to/target.
func (f *filler) copyFolder(from, to *os.Root, source, target string) error {
	from, err := from.OpenRoot(source)
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // only read
	if to, err = to.OpenRoot(target); err != nil {
		return err
	}
	defer to.Close() //nolint:errcheck // a directory handle has nothing to flush
	entries, err := fs.ReadDir(from.FS(), ".")
	for i := 0; err == nil && i < len(entries); i++ {
		name := entries[i].Name()
		isLeftOut := f.isSeed && isOwn(name) || f.onlyDotFiles && !isDotFile(name)
		if target != draft || !isLeftOut {
			err = f.copyEntry(from, to, name)
		}
		if f.isHome && target == draft && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) {
			err = to.RemoveAll(name) // the workspace must start without a folder such as .rustup, which stays in the image
		}
	}
	return err
}

// countFile counts a file and periodically runs the garbage collector, because mezzo-init turns off automatic collection.
func (f *filler) countFile() {
	const collectEvery = 1000
	if f.files++; f.files%collectEvery == 0 {
		runtime.GC()
	}
}

func (f *filler) copyEntry(from, to *os.Root, name string) error {
	f.countFile()
	info, err := from.Lstat(name)
	if err != nil {
		return err
	}
	switch info.Mode().Type() {
	case fs.ModeDir:
		if err = to.Mkdir(name, 0o700); err == nil {
			err = f.copyFolder(from, to, name, name)
		}
	case fs.ModeSymlink:
		var link string
		if link, err = from.Readlink(name); err == nil {
			err = to.Symlink(link, name)
		}
	case 0:
		err = f.copyFile(from, to, name)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	return f.copyAttributes(info, to, name)
}

func (f *filler) copyFile(from, to *os.Root, name string) error {
	in, err := from.Open(name)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read
	out, err := to.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.copyBytes(out, in), out.Close())
}

func (f *filler) copyBytes(out io.Writer, in io.Reader) error {
	if f.buffer == nil {
		f.buffer = make([]byte, 32<<10)
	}
	_, err := io.CopyBuffer(struct{ io.Writer }{out}, struct{ io.Reader }{in}, f.buffer) // CopyBuffer ignores the buffer for a plain *os.File
	return err
}

// copyAttributes copies a file's owner, mode and modification time. It drops the setuid and setgid bits, except on folders.
func (f *filler) copyAttributes(info fs.FileInfo, to *os.Root, name string) error {
	uid, gid := f.uid, f.gid
	if s, ok := info.Sys().(*syscall.Stat_t); ok && f.trusted && !f.isSeed && !f.onlyDotFiles {
		uid, gid = int(s.Uid), int(s.Gid)
	}
	if err := unlessRefused(to.Lchown(name, uid, gid)); err != nil || info.Mode().Type() == fs.ModeSymlink {
		return err
	}
	mode := info.Mode().Perm()
	if info.IsDir() {
		mode = info.Mode()
	}
	return errors.Join(unlessRefused(to.Chmod(name, mode)), unlessRefused(to.Chtimes(name, info.ModTime(), info.ModTime())))
}
