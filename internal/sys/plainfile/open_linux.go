package plainfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/lookup"
)

// Open is like os.OpenFile with the mode 0644, for regular files only. It doesn't wait for a lease, so the file has O_NONBLOCK.
func Open(path string, flags int) (*os.File, error) {
	if flags&os.O_CREATE != 0 {
		if f, err := os.OpenFile(path, flags|os.O_EXCL|unix.O_NONBLOCK, 0o644); !errors.Is(err, fs.ErrExist) {
			return f, err
		}
	}
	place, err := os.OpenFile(path, unix.O_PATH|flags&unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	defer place.Close() //nolint:errcheck // it only names the file
	return reopen(place, flags&^(os.O_CREATE|unix.O_NOFOLLOW))
}

// Follow opens a regular file for reading. Unlike Open, it limits the time that links can take; see lookup.Open.
func Follow(path string) (*os.File, error) {
	place, err := placeOf(path)
	if err != nil {
		return nil, err
	}
	defer place.Close() //nolint:errcheck // it only names the file
	return reopen(place, os.O_RDONLY)
}

// Stat is like os.Stat, but limits the time that links can take.
func Stat(path string) (fs.FileInfo, error) {
	place, err := placeOf(path)
	if err != nil {
		return nil, err
	}
	defer place.Close() //nolint:errcheck // it only names the file
	return place.Stat()
}

// Lstat is like Stat, but doesn't follow a link at the end of the path, which must be clean.
func Lstat(path string) (fs.FileInfo, error) {
	folder, err := placeOf(filepath.Dir(path) + "/") // the slash lets autofs mount the folder
	var info fs.FileInfo
	if err == nil {
		defer folder.Close() //nolint:errcheck // it only names the folder
		info, err = os.Lstat(pathOf(folder) + "/" + filepath.Base(path))
	}
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		inner.Op, inner.Path = "lstat", path
	}
	return info, err
}

// placeOf opens a path with O_PATH.
func placeOf(path string) (*os.File, error) {
	if !filepath.IsAbs(path) {
		here, err := os.Getwd()
		if err != nil {
			return nil, err
		}
		path = here + "/" + path // not cleaned, because a ".." may come after a link
	}
	fd, err := lookup.OpenAbsolute(path)
	if errors.Is(err, unix.ENOSYS) { // before Linux 5.6
		return os.OpenFile(path, unix.O_PATH, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// OpenIn opens a regular file or a folder for reading. It follows links, but none that are absolute or lead out of the root.
//
// Links can lead through thousands of folders, and os.Root would need seconds for those. OpenIn refuses them.
func OpenIn(root *os.Root, name string) (*os.File, error) {
	top, err := root.OpenFile(".", unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer top.Close() //nolint:errcheck // it only names the folder
	fd, err := lookup.Open(int(top.Fd()), name, unix.RESOLVE_BENEATH)
	if errors.Is(err, unix.ENOSYS) {
		return walkTo(root, name)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	place := os.NewFile(uintptr(fd), filepath.Join(root.Name(), name))
	defer place.Close() //nolint:errcheck // it only names the file
	if info, err := place.Stat(); err != nil || !info.IsDir() {
		return reopen(place, os.O_RDONLY)
	}
	// Open the folder through a Root. Otherwise, DirEntry.Info would look up its entries by path, and a task can change where that leads.
	folder, err := os.OpenRoot(pathOf(place))
	if err != nil {
		return nil, err
	}
	defer folder.Close() //nolint:errcheck // nothing is written through it
	return folder.Open(".")
}

// pathOf returns a path that leads to an open file, even if its name now points elsewhere.
func pathOf(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

// walkTo is OpenIn for Linux before 5.6.
func walkTo(root *os.Root, name string) (*os.File, error) {
	if f, err := root.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY, 0); !errors.Is(err, unix.ENOTDIR) {
		return f, err
	}
	const maxLinks = 8
	for range maxLinks { // with O_PATH, the root doesn't follow the last one
		target, err := root.Readlink(name)
		if err != nil || filepath.IsAbs(target) {
			break
		}
		folder, _ := filepath.Split(name)
		name = folder + target // not cleaned, because a ".." may come after a link
	}
	place, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer place.Close() //nolint:errcheck // it only names the file
	return reopen(place, os.O_RDONLY)
}

// reopen opens the file that a descriptor with O_PATH names, even if the name now points elsewhere.
func reopen(place *os.File, flags int) (*os.File, error) {
	info, err := place.Stat()
	if err != nil {
		return nil, err
	}
	fd := -1
	if !info.Mode().IsRegular() {
		err = ErrNotRegular
	}
	for again := err == nil; again; again = errors.Is(err, unix.EINTR) {
		fd, err = unix.Open(pathOf(place), flags|unix.O_NONBLOCK|unix.O_CLOEXEC|unix.O_LARGEFILE, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: place.Name(), Err: err}
	}
	return os.NewFile(uintptr(fd), place.Name()), nil
}
