//go:build linux

// Package unpack writes the layers of images to disk, in the format of overlayfs. Layers come from strangers, so each is
// unpacked by a thread that has the layer's folder as its root directory: no link or path leads out of it. The package is
// meant for a process of its own (mezzo-fetch), whose memory is limited.
package unpack

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// Layer unpacks a layer's tar archive into an empty folder. Files that the layer deletes become overlayfs's whiteouts. Device
// files are left out: containers get theirs from the agent.
func Layer(folder string, archive io.Reader, room *Room) error {
	return inRoot(folder, func() error {
		u := &unpacker{room: room}
		if err := u.all(tar.NewReader(archive), u.entry); err != nil {
			return err
		}
		return u.finish()
	})
}

// inRoot runs f in a thread whose root directory is the folder. f must not start goroutines that use files.
func inRoot(folder string, f func() error) error {
	return kernel.OnOwnThread(func() error {
		err := unix.Unshare(unix.CLONE_FS)
		if err == nil {
			err = unix.Chroot(folder)
		}
		if err == nil {
			err = unix.Chdir("/")
		}
		if err != nil {
			return fmt.Errorf("enter the layer's folder: %w", err)
		}
		unix.Umask(0)
		return f()
	})
}

// unpacker writes the entries of one layer. Its paths are absolute, and start in the layer's folder.
type unpacker struct {
	room    *Room
	folders []folderTime
	buffer  [32 << 10]byte // io.Copy would allocate one for each file
}

type folderTime struct {
	name    string
	changed time.Time
}

func (u *unpacker) all(r *tar.Reader, entry func(*tar.Header, io.Reader) error) error {
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := entry(h, r); err != nil {
			return fmt.Errorf("unpack %.200q: %w", h.Name, plain(err))
		}
	}
}

// plain removes the path from an error: the caller adds the entry's name.
func plain(err error) error {
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		return inner.Err
	}
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return link.Err
	}
	return err
}

// finish sets the times of folders, which change while files are made in them.
func (u *unpacker) finish() error {
	for _, f := range slices.Backward(u.folders) {
		if err := setTime(f.name, f.changed); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR) {
			return err
		}
	}
	return nil
}

func (u *unpacker) entry(h *tar.Header, content io.Reader) error {
	name := path.Join("/", h.Name)
	if name == "/" {
		return nil // the folder keeps its mode, so that every user can enter the container's root
	}
	if err := u.room.takeFile(); err != nil {
		return err
	}
	if hidden, ok := strings.CutPrefix(path.Base(name), whiteoutPrefix); ok {
		return u.whiteout(path.Dir(name), hidden)
	}
	if err := u.makeFolder(path.Dir(name)); err != nil {
		return err
	}
	opaque, err := clear(name, h.Typeflag == tar.TypeDir)
	if err != nil {
		return err
	}
	made, err := u.create(name, h, content)
	if err != nil || !made {
		return err
	}
	if opaque && h.Typeflag == tar.TypeDir {
		if err := hideBelow(name); err != nil {
			return err
		}
	}
	return u.describe(name, h)
}

// create makes an entry without its metadata. It returns false for entries that have none, or that are left out.
func (u *unpacker) create(name string, h *tar.Header, content io.Reader) (made bool, err error) {
	switch h.Typeflag {
	case tar.TypeDir:
		err := os.Mkdir(name, 0o755)
		if errors.Is(err, fs.ErrExist) {
			err = nil
		}
		return true, err
	case tar.TypeReg, tar.TypeRegA, tar.TypeGNUSparse: //nolint:staticcheck // old archives contain TypeRegA
		return true, u.file(name, content)
	case tar.TypeSymlink:
		return true, os.Symlink(h.Linkname, name)
	case tar.TypeLink:
		return false, os.Link(path.Join("/", h.Linkname), name)
	case tar.TypeFifo:
		return true, unix.Mkfifo(name, 0o600)
	case tar.TypeChar, tar.TypeBlock, tar.TypeXGlobalHeader:
		return false, nil
	default:
		return false, fmt.Errorf("unknown type %q", h.Typeflag)
	}
}

func (u *unpacker) file(name string, content io.Reader) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, u.room.bound(content), u.buffer[:]) // File.ReadFrom would ignore the buffer
	return errors.Join(err, f.Close())
}

// makeFolder makes a folder with its parents, unless they exist.
func (u *unpacker) makeFolder(name string) error {
	info, err := os.Stat(name)
	switch {
	case err == nil && info.IsDir():
		return nil
	case err == nil && !isWhiteout(info):
		return fmt.Errorf("%.200q is not a folder", name)
	case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR): // a whiteout may be further up
		return err
	}
	if err := u.makeFolder(path.Dir(name)); err != nil {
		return err
	}
	if err := u.room.takeFile(); err != nil {
		return err
	}
	opaque, err := clear(name, true)
	if err == nil {
		err = os.Mkdir(name, 0o755)
	}
	if err == nil && opaque {
		err = hideBelow(name)
	}
	return err
}

// clear removes what has the name, unless both that and the new entry are folders. It reports whether it removed a whiteout: a
// new folder must then hide what lower layers have in theirs.
func clear(name string, folder bool) (opaque bool, err error) {
	info, err := os.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case folder && info.IsDir():
		return false, nil
	}
	return isWhiteout(info), os.RemoveAll(name)
}

// describe sets an entry's owner, mode, extended attributes and time. The order matters: changing the owner clears the
// set-user-ID bit and the capabilities.
func (u *unpacker) describe(name string, h *tar.Header) error {
	const last = 1<<32 - 2
	if h.Uid < 0 || h.Uid > last || h.Gid < 0 || h.Gid > last {
		return fmt.Errorf("invalid owner %d:%d", h.Uid, h.Gid)
	}
	if err := os.Lchown(name, h.Uid, h.Gid); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeSymlink {
		if err := os.Chmod(name, h.FileInfo().Mode()); err != nil {
			return err
		}
	}
	if err := u.setAttributes(name, h); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeDir {
		u.folders = append(u.folders, folderTime{name, h.ModTime})
		return nil
	}
	return setTime(name, h.ModTime)
}

// setAttributes sets the extended attributes that mean something in a container. The others would be instructions to the
// agent's own file systems: overlayfs, for example, keeps its links between layers in trusted.overlay.redirect.
func (u *unpacker) setAttributes(name string, h *tar.Header) error {
	const record = "SCHILY.xattr."
	for key, value := range h.PAXRecords {
		attribute, ok := strings.CutPrefix(key, record)
		if !ok || strings.HasPrefix(attribute, "user.overlay.") || attribute != "security.capability" && !strings.HasPrefix(attribute, "user.") {
			continue
		}
		if err := u.room.takeBytes(len(attribute) + len(value)); err != nil {
			return err
		}
		err := unix.Lsetxattr(name, attribute, []byte(value), 0)
		// Not every file system has attributes of users, and only files and folders can have them.
		if err != nil && !(strings.HasPrefix(attribute, "user.") && (errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.EPERM))) {
			return fmt.Errorf("set the attribute %.100q: %w", attribute, err)
		}
	}
	return nil
}

func setTime(name string, t time.Time) error {
	if t.IsZero() {
		return nil
	}
	at, err := unix.TimeToTimespec(t)
	if err != nil {
		return err
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}
