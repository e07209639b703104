//go:build linux

// Package archive turns the files of a volume into a tar archive, and back. It runs as root, and trusts neither the
// archive nor the tasks that may be changing the files. So it follows no symbolic links, and never leaves the top folder.
//
// It imports only the standard library and golang.org/x/sys.
package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// maxPath limits the paths in an archive to the length that tar can unpack on Linux. That also limits the depth of folders.
const maxPath = 4096

// openBelow opens a path below a folder. It refuses symbolic links and mount points on the way.
func openBelow(folder *os.File, path string, flags uint64) (*os.File, error) {
	how := unix.OpenHow{
		Flags:   flags | unix.O_NOFOLLOW | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	}
	fd, err := unix.Openat2(descriptor(folder), path, &how)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil //nolint:gosec // a descriptor
}

func descriptor(f *os.File) int { return int(f.Fd()) } //nolint:gosec // a file descriptor fits in an int

// pathOf returns a path to an open file that works even if the file is renamed or deleted.
func pathOf(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(descriptor(f)) }

// Write archives a folder's contents, except for sockets and device nodes. The same files always produce the same archive.
func Write(ctx context.Context, to io.Writer, top *os.File) error {
	w := writer{tar: tar.NewWriter(to), linked: map[uint64]string{}, buffer: make([]byte, 256<<10)}
	if err := w.add(ctx, top, ".", "."); err != nil {
		return err
	}
	return w.tar.Close()
}

type writer struct {
	tar    *tar.Writer
	linked map[uint64]string // the first path of each inode with several hard links
	buffer []byte
}

// add writes the named file or subfolder to the archive. For a subfolder, it also writes everything inside.
func (w *writer) add(ctx context.Context, folder *os.File, name, path string) error {
	if len(path) > maxPath {
		return fmt.Errorf("read %.200q: its path has more than %d bytes", path, maxPath)
	}
	// With O_PATH, opening a FIFO doesn't block. All further steps use this file descriptor, so a task can't swap the file.
	entry, err := openBelow(folder, name, unix.O_PATH)
	if errors.Is(err, unix.ENOENT) {
		return nil // a task has just deleted it
	} else if err != nil {
		return fmt.Errorf("open %.200q: %w", path, err)
	}
	defer entry.Close()
	children, err := w.addOne(ctx, entry, path)
	if err != nil {
		return fmt.Errorf("read %.200q: %w", path, err)
	}
	for _, child := range children {
		if err := w.add(ctx, entry, child, path+"/"+child); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// addOne writes one entry. If the entry is a folder, addOne returns the sorted names of its children.
func (w *writer) addOne(ctx context.Context, entry *os.File, path string) (children []string, _ error) {
	header, err := w.describe(entry, path)
	if header == nil || err != nil {
		return nil, err
	}
	if err := w.tar.WriteHeader(header); err != nil {
		return nil, err
	}
	if header.Typeflag != tar.TypeDir && header.Size == 0 {
		return nil, nil
	}
	file, err := os.OpenFile(pathOf(entry), os.O_RDONLY|unix.O_NOATIME, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if header.Typeflag == tar.TypeReg {
		return nil, w.copyContent(ctx, file, header.Size)
	}
	children, err = file.Readdirnames(0)
	if errors.Is(err, unix.ENOENT) {
		return nil, nil // a task has just deleted the folder
	}
	slices.Sort(children)
	return children, err
}

// describe returns an entry's header, or nil if archives leave the entry out.
func (w *writer) describe(entry *os.File, path string) (*tar.Header, error) {
	var s unix.Stat_t
	if err := unix.Fstat(descriptor(entry), &s); err != nil {
		return nil, err
	}
	h := &tar.Header{
		Format: tar.FormatPAX, Name: path,
		Mode: int64(s.Mode & 0o7777), Uid: int(s.Uid), Gid: int(s.Gid), ModTime: time.Unix(s.Mtim.Unix()),
	}
	if first, seen := w.linked[s.Ino]; seen && s.Nlink > 1 {
		h.Typeflag, h.Linkname = tar.TypeLink, first
		return h, nil
	}
	switch s.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, path+"/"
	case unix.S_IFREG:
		h.Typeflag, h.Size = tar.TypeReg, s.Size
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFLNK:
		n, err := unix.Readlinkat(descriptor(entry), "", w.buffer)
		if err != nil {
			return nil, err
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, string(w.buffer[:n])
	default:
		return nil, nil //nolint:nilnil // a nil header means that the entry is left out
	}
	if h.Typeflag != tar.TypeDir && s.Nlink > 1 {
		w.linked[s.Ino] = path
	}
	var err error
	h.PAXRecords, err = readAttributes(pathOf(entry), w.buffer)
	return h, err
}

func (w *writer) copyContent(ctx context.Context, file *os.File, size int64) error {
	for size > 0 && ctx.Err() == nil {
		n, err := file.Read(w.buffer[:min(size, int64(len(w.buffer)))])
		if errors.Is(err, io.EOF) {
			return errors.New("a task has shortened the file meanwhile; export a snapshot instead")
		} else if err != nil {
			return err
		}
		if _, err := w.tar.Write(w.buffer[:n]); err != nil {
			return err
		}
		size -= int64(n)
	}
	return ctx.Err()
}
