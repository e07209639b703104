//go:build linux

package unpack

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Copy merges unpacked layers, lowest first, into an existing empty folder, as overlayfs would show them. Nobody else may write
// to the folders meanwhile.
func Copy(layers []string, to string) error {
	for _, from := range layers {
		c := &copier{from: from, to: to, links: map[uint64]string{}}
		if err := filepath.WalkDir(from, c.entry); err != nil {
			return err
		}
		if err := c.finish(); err != nil {
			return err
		}
	}
	return nil
}

// copier copies one layer. It never follows a link: when it reaches a file, the file's folder is a real one in both places.
type copier struct {
	from, to string
	links    map[uint64]string // the first copy of files with several names, by inode
	folders  []string
}

func (c *copier) entry(path string, e fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	name, err := filepath.Rel(c.from, path)
	if err != nil || name == "." {
		return err
	}
	info, err := e.Info()
	if err != nil {
		return err
	}
	if err := c.copy(path, filepath.Join(c.to, name), info); err != nil {
		return fmt.Errorf("copy %.200q: %w", name, plain(err))
	}
	return nil
}

func (c *copier) copy(from, to string, info fs.FileInfo) error {
	present, err := os.Lstat(to)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err == nil && !(info.IsDir() && present.IsDir() && !isOpaque(from)):
		err = os.RemoveAll(to)
	}
	if err != nil || isWhiteout(info) {
		return err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return errors.New("unknown kind of file")
	}
	if stat.Nlink > 1 && !info.IsDir() {
		if first := c.links[stat.Ino]; first != "" {
			return os.Link(first, to)
		}
		c.links[stat.Ino] = to
	}
	switch {
	case info.IsDir():
		c.folders = append(c.folders, from)
		if err := os.Mkdir(to, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	case info.Mode().IsRegular():
		err = copyFile(from, to)
	case info.Mode()&fs.ModeSymlink != 0:
		var target string
		if target, err = os.Readlink(from); err == nil {
			err = os.Symlink(target, to)
		}
	default:
		err = unix.Mkfifo(to, 0o600)
	}
	if err != nil {
		return err
	}
	return copyMetadata(from, to, info, stat)
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // only read from
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

func copyMetadata(from, to string, info fs.FileInfo, stat *syscall.Stat_t) error {
	if err := os.Lchown(to, int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink == 0 {
		if err := os.Chmod(to, info.Mode()); err != nil {
			return err
		}
	}
	if err := copyAttributes(from, to); err != nil {
		return err
	}
	return setTime(to, info.ModTime())
}

// copyAttributes copies the extended attributes that unpacking has kept.
func copyAttributes(from, to string) error {
	list := make([]byte, 64<<10) // Linux's maximum
	n, err := unix.Llistxattr(from, list)
	if errors.Is(err, unix.ENOTSUP) {
		return nil
	}
	if err != nil {
		return err
	}
	value := make([]byte, 64<<10)
	for name := range strings.SplitSeq(string(list[:n]), "\x00") {
		if name != "security.capability" && !strings.HasPrefix(name, "user.") {
			continue
		}
		size, err := unix.Lgetxattr(from, name, value)
		if err == nil {
			err = unix.Lsetxattr(to, name, value[:size], 0)
		}
		if err != nil {
			return fmt.Errorf("attribute %.100q: %w", name, err)
		}
	}
	return nil
}

// finish sets the times of folders, which change while files are made in them.
func (c *copier) finish() error {
	for _, from := range c.folders {
		info, err := os.Lstat(from)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(c.from, from)
		if err == nil {
			err = setTime(filepath.Join(c.to, name), info.ModTime())
		}
		if err != nil {
			return err
		}
	}
	return nil
}
