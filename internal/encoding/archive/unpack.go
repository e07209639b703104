//go:build linux

package archive

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The least room that an inode and a name take in a file system.
const inodeSize, nameSize = 256, 12

// Destination makes room for more bytes and inodes, and returns the top folder to write into. Nothing else in the folder
// is open during the call, so it may unmount and enlarge the file system.
type Destination func(bytes, inodes int64) (top *os.File, _ error)

// Unpack extracts a tar archive, which may be gzipped, into a folder. Nothing else may use the folder until Unpack returns. Device
// nodes are skipped. Unpack succeeds only if the archive was complete. If the folder was empty, the result is for Verify.
func Unpack(ctx context.Context, to Destination, from io.Reader) (Checksum, error) {
	u := unpacker{to: to, buffer: make([]byte, bufferSize)}
	err := u.unpackAll(ctx, from)
	return u.expected, err
}

type unpacker struct {
	to       Destination
	top      *os.File // valid until the next call of reserve
	archive  reader
	expected Checksum
	buffer   []byte
}

func (u *unpacker) reserve(bytes, inodes int64) (err error) {
	u.top, err = u.to(bytes, inodes)
	return err
}

func (u *unpacker) unpackAll(ctx context.Context, from io.Reader) error {
	plain, err := decompress(ctx, from)
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	u.archive = reader{from: bufio.NewReader(plain), buffer: make([]byte, bufferSize)}
	if err := u.reserve(0, 0); err != nil {
		return err
	}
	if err := u.forget(ctx, "."); err != nil { // this adds the top folder, since the checksum lacks it
		return err
	}
	for ctx.Err() == nil {
		header, err := u.archive.next()
		if errors.Is(err, io.EOF) {
			if err = checkRest(ctx, u.archive.from); err == nil {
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

// inside converts an archive entry's name to a path relative to the top folder. Like tar, it drops a leading slash.
func inside(name string) (string, error) {
	if len(name) > maxPath+1 || slices.Contains(strings.Split(name, "/"), "..") {
		return "", fmt.Errorf("a path must not contain .., or have more than %d bytes", maxPath)
	}
	return path.Clean("./" + name), nil
}

func (u *unpacker) unpack(ctx context.Context, h *tar.Header) (err error) {
	if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock {
		return nil
	}
	if err := normalize(h); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeLink && h.Linkname == h.Name {
		return nil // GNU tar writes this for a file that was named twice
	}
	if err := u.makeFolder(ctx, path.Dir(h.Name)); err != nil {
		return err
	}
	e, contents := entry{Header: h}, crc32.NewIEEE()
	if e.inode, err = u.create(ctx, h); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeReg {
		if err := u.writeContents(ctx, h, hashBlocks(contents)); err != nil {
			return err
		}
	}
	u.expected.toggleEntry(e, contents.Sum(nil))
	if h.Typeflag == tar.TypeLink {
		return nil
	}
	folder, err := u.openFolder(path.Dir(h.Name))
	if err != nil {
		return err
	}
	defer folder.Close()
	return setMetadata(folder, path.Base(h.Name), h)
}

func (u *unpacker) openFolder(name string) (*os.File, error) {
	folder, err := openBelow(u.top, name, unix.O_PATH|unix.O_DIRECTORY)
	if errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENOTDIR) {
		return nil, errors.New("its path leads through a link or a file")
	}
	return folder, err
}

// makeFolder makes a folder if the archive had no entry for it.
func (u *unpacker) makeFolder(ctx context.Context, name string) error {
	folder, err := u.openFolder(name)
	if errors.Is(err, unix.ENOENT) && name != "." {
		return u.unpack(ctx, &tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o755, ModTime: time.Now()})
	} else if err != nil {
		return err
	}
	return folder.Close()
}

// create makes an entry without contents. Like tar, it replaces an existing entry with the same name, but it never replaces a folder.
func (u *unpacker) create(ctx context.Context, h *tar.Header) (inode uint64, _ error) {
	inodes := int64(1)
	if h.Typeflag == tar.TypeLink {
		inodes = 0
	}
	if err := u.reserve(nameSize+inodes*inodeSize, inodes); err != nil {
		return 0, err
	}
	folder, err := u.openFolder(path.Dir(h.Name))
	if err != nil {
		return 0, err
	}
	defer folder.Close()
	var before, made unix.Stat_t
	if err := errors.Join(unix.Fstat(descriptor(folder), &before), u.forget(ctx, h.Name)); err != nil {
		return 0, err
	}
	if err := u.replace(folder, path.Base(h.Name), h); err != nil {
		return 0, err
	}
	if err := unix.Fstatat(descriptor(folder), path.Base(h.Name), &made, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return 0, err
	}
	// Creating the entry changed the folder's mtime. Restore it right away, so that the order of the archive's entries doesn't matter.
	return made.Ino, setTime(folder, ".", before.Mtim)
}

// forget takes an entry that is about to be replaced out of the checksum. It does nothing if there is no such entry.
func (u *unpacker) forget(ctx context.Context, name string) error {
	handle, err := openBelow(u.top, name, unix.O_PATH)
	if errors.Is(err, unix.ENOENT) {
		return nil
	} else if err != nil {
		return err
	}
	defer handle.Close()
	e, err := newWalker(nil).open(handle, name)
	if e == nil {
		return err
	}
	defer e.close()
	if e.Typeflag != tar.TypeDir && e.names > 1 {
		u.expected.toggleName(*e)
		return nil
	}
	return u.expected.toggleStored(ctx, *e, u.buffer)
}

func (u *unpacker) replace(folder *os.File, name string, h *tar.Header) error {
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
	case tar.TypeReg:
		return createFile(folder, name, h.Size)
	}
	return fmt.Errorf("it has the unknown type %q", h.Typeflag)
}

func (u *unpacker) link(folder *os.File, name, original string) error {
	from, err := u.openFolder(path.Dir(original))
	if err != nil {
		return err
	}
	defer from.Close()
	return unix.Linkat(descriptor(from), path.Base(original), descriptor(folder), name, 0)
}

func createFile(folder *os.File, name string, size int64) error {
	file, err := openBelow(folder, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	if size > 0 {
		err = file.Truncate(size)
	}
	return errors.Join(err, file.Close())
}

// writeContents writes a file's data, except for the file system's blocks that would have only zeros. It also passes the data to hash.
func (u *unpacker) writeContents(ctx context.Context, h *tar.Header, hash dataFunc) error {
	var top unix.Stat_t
	if err := unix.Fstat(descriptor(u.top), &top); err != nil {
		return err
	}
	write := withoutZeros(min(max(int(top.Blksize), tarBlock), block), func(offset int64, data []byte) error {
		if err := u.reserve(int64(len(data)), 0); err != nil {
			return err
		}
		file, err := openBelow(u.top, h.Name, unix.O_WRONLY)
		if err != nil {
			return err
		}
		_, err = file.WriteAt(data, offset)
		return errors.Join(err, file.Close())
	})
	return u.archive.readContents(ctx, h.Size, func(offset int64, data []byte) error {
		return errors.Join(hash(offset, data), write(offset, data))
	})
}
