//go:build linux

package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Unpack extracts a tar archive, which may be gzipped, into the given folder. Nothing else may use the folder until
// Unpack returns. Device nodes are skipped. Unpack returns nil only if the archive was complete.
func Unpack(ctx context.Context, top *os.File, from io.Reader, room Room) error {
	plain, err := decompress(ctx, from)
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	u := unpacker{top: top, tar: tar.NewReader(unending{plain}), room: room}
	for ctx.Err() == nil {
		header, err := u.tar.Next()
		if errors.Is(err, io.EOF) {
			if err = checkRest(ctx, plain); err == nil {
				return nil
			}
		}
		if err != nil {
			return fmt.Errorf("read the archive: %w", err)
		}
		if err := u.unpack(ctx, header); err != nil {
			return fmt.Errorf("unpack %.200q: %w", header.Name, err)
		}
	}
	return ctx.Err()
}

// unending is a reader that turns EOF into an error, because package tar accepts an archive that is cut off between two entries.
type unending struct{ io.Reader }

// Read implements io.Reader.
func (u unending) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	return n, explainEnd(err)
}

func explainEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the archive is truncated")
	}
	return err
}

// checkRest checks that only zeros follow the archive's end. Without this check, a disk image could pass for an empty archive.
func checkRest(ctx context.Context, rest io.Reader) error {
	buffer := make([]byte, 32<<10)
	for ctx.Err() == nil {
		n, err := rest.Read(buffer)
		switch {
		case !isZeros(buffer[:n]):
			return errors.New("this isn't a tar archive, or other data follows its end")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return explainEnd(err)
		}
	}
	return ctx.Err()
}

type unpacker struct {
	top  *os.File
	tar  *tar.Reader
	room Room
}

// inside converts an archive entry's name to a path relative to the top folder. Like tar, it drops a leading slash.
func inside(name string) (string, error) {
	if len(name) > maxPath+1 || slices.Contains(strings.Split(name, "/"), "..") {
		return "", fmt.Errorf("a path must not contain .., or have more than %d bytes", maxPath)
	}
	return path.Clean("./" + name), nil
}

func (u *unpacker) unpack(ctx context.Context, h *tar.Header) error {
	if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock || h.Typeflag == tar.TypeXGlobalHeader {
		return nil
	}
	name, err := inside(h.Name)
	if err != nil {
		return err
	}
	folder, err := u.openFolder(path.Dir(name))
	if err != nil {
		return err
	}
	defer folder.Close()
	var before unix.Stat_t
	if err := unix.Fstat(descriptor(folder), &before); err != nil {
		return err
	}
	if err := u.create(ctx, folder, path.Base(name), h); err != nil {
		return err
	}
	// Creating the entry changed the folder's mtime. Restore it right away, so that the order of the archive's entries doesn't matter.
	if err := setTime(folder, ".", before.Mtim); err != nil || h.Typeflag == tar.TypeLink {
		return err
	}
	return setMetadata(folder, path.Base(name), h)
}

// openFolder opens a folder, and makes it if the archive had no entry for it.
func (u *unpacker) openFolder(name string) (*os.File, error) {
	folder, err := openBelow(u.top, name, unix.O_PATH|unix.O_DIRECTORY)
	if errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENOTDIR) {
		return nil, errors.New("its path leads through a link or a file")
	} else if !errors.Is(err, unix.ENOENT) || name == "." {
		return folder, err
	}
	above, err := u.openFolder(path.Dir(name))
	if err != nil {
		return nil, err
	}
	defer above.Close()
	if err := u.room(block); err != nil {
		return nil, err
	}
	if err := unix.Mkdirat(descriptor(above), path.Base(name), 0o755); err != nil {
		return nil, err
	}
	folder, err = openBelow(above, path.Base(name), unix.O_PATH|unix.O_DIRECTORY)
	if err == nil {
		_ = os.Chmod(pathOf(folder), 0o755) //nolint:gosec // set the standard folder mode, regardless of the umask
	}
	return folder, err
}

// create makes an entry in a folder. Like tar, it replaces an existing entry with the same name, but it never replaces a folder.
func (u *unpacker) create(ctx context.Context, folder *os.File, name string, h *tar.Header) error {
	if err := u.room(2 * block); err != nil { // for the inode, its name and its attributes
		return err
	}
	in := descriptor(folder)
	err := unix.Unlinkat(in, name, 0)
	if errors.Is(err, unix.EISDIR) && h.Typeflag == tar.TypeDir {
		return nil
	} else if err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	switch h.Typeflag {
	case tar.TypeDir:
		return unix.Mkdirat(in, name, 0o700)
	case tar.TypeSymlink:
		return unix.Symlinkat(h.Linkname, in, name)
	case tar.TypeFifo:
		return unix.Mkfifoat(in, name, 0o600)
	case tar.TypeLink:
		return u.link(folder, name, h.Linkname)
	case tar.TypeReg, tar.TypeGNUSparse, tar.TypeCont:
		return u.writeFile(ctx, folder, name, h.Size)
	}
	return fmt.Errorf("it has the unknown type %q", h.Typeflag)
}

func (u *unpacker) link(folder *os.File, name, original string) error {
	original, err := inside(original)
	if err != nil {
		return err
	}
	from, err := u.openFolder(path.Dir(original))
	if err != nil {
		return err
	}
	defer from.Close()
	return unix.Linkat(descriptor(from), path.Base(original), descriptor(folder), name, 0)
}

func (u *unpacker) writeFile(ctx context.Context, folder *os.File, name string, size int64) error {
	file, err := openBelow(folder, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	if err = file.Truncate(size); err == nil {
		err = CopySparse(ctx, file, 0, u.tar, size, u.room)
	}
	return errors.Join(err, file.Close())
}

// setMetadata applies a header's metadata to an entry. The owner comes first, because chown clears setuid bits and capabilities.
func setMetadata(folder *os.File, name string, h *tar.Header) error {
	if min(h.Uid, h.Gid) < 0 || int64(max(h.Uid, h.Gid)) >= math.MaxUint32 {
		return errors.New("its owner or group is out of range")
	}
	if err := unix.Fchownat(descriptor(folder), name, h.Uid, h.Gid, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeSymlink {
		if err := setRights(pathOf(folder)+"/"+name, h); err != nil {
			return err
		}
	}
	modified, err := unix.TimeToTimespec(h.ModTime)
	if err != nil {
		return err
	}
	return setTime(folder, name, modified)
}

// setRights sets the mode and the extended attributes of an entry that isn't a symbolic link.
func setRights(entry string, h *tar.Header) error {
	for _, inherited := range []string{accessACL, defaultACL} {
		_ = unix.Removexattr(entry, inherited) // drop ACLs inherited from the folder; this can fail if there are none
	}
	if err := unix.Chmod(entry, uint32(h.Mode&0o7777)); err != nil { //nolint:gosec // 12 bits
		return err
	}
	return writeAttributes(entry, h.PAXRecords)
}

func setTime(folder *os.File, name string, modified unix.Timespec) error {
	return unix.UtimesNanoAt(descriptor(folder), name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
}
