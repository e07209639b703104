package download

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory/capped"
)

// unpack unpacks an archive in the sandbox. It returns false if the file's name has no archive extension. As in Mesos,
// the name decides whether a file is unpacked, and the content decides how.
func unpack(box *sandbox, name string) (bool, error) {
	isArchive := endsIn(name, ".tar", ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip")
	if !isArchive && !endsIn(name, ".gz") {
		return false, nil
	}
	file, err := box.root.Open(name)
	if err != nil {
		return false, err
	}
	defer file.Close() //nolint:errcheck // only read from
	u := &unpacker{box: box, archive: name}
	if isArchive {
		err = u.byContent(file)
	} else {
		err = u.gunzip(file, strings.TrimSuffix(name, ".gz"))
	}
	return true, errors.Join(err, u.finish())
}

func endsIn(name string, suffixes ...string) bool {
	return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(name, s) && len(name) > len(s) })
}

type unpacker struct {
	box     *sandbox
	archive string
	folders []folderEntry
}

type folderEntry struct {
	name    string
	mode    os.FileMode
	changed time.Time
}

// finish sets the modes and times of folders, which has to wait until all entries are unpacked.
func (u *unpacker) finish() error {
	var err error
	for _, f := range slices.Backward(u.folders) {
		u.box.touch(f.name, f.changed)
		err = errors.Join(err, u.box.root.Chmod(f.name, f.mode))
	}
	return err
}

// byContent unpacks a zip file, or a tar archive that may be compressed several times.
func (u *unpacker) byContent(file *os.File) error {
	const buffer, mostLayers = 64 << 10, 4
	r, config := bufio.NewReaderSize(file, buffer), u.box.room.config
	for layers := 0; !startsLikeTar(r); layers++ {
		if layers == mostLayers {
			return fmt.Errorf("it isn't a tar archive after it has been decompressed %d times", mostLayers)
		}
		inner, err := capped.Decompress(config.Memory, r)
		if err != nil {
			return err
		}
		if inner == io.Reader(r) {
			// A zip file can begin with anything, such as a program that unpacks it.
			if start, _ := r.Peek(2); layers == 0 && (string(start) == "PK" || endsIn(u.archive, ".zip")) {
				return u.zip(file)
			}
			break // an empty or very old tar archive has no magic number
		}
		// An archive can decompress endlessly without yielding a file, so limit its decompressed size too.
		whole := newRoom(config)
		r = bufio.NewReaderSize(&keepsError{from: whole.bound(inner)}, buffer)
	}
	return u.tar(tar.NewReader(r))
}

// keepsError is a reader that repeats its first error. Without it, Peek would swallow the error.
type keepsError struct {
	from io.Reader
	err  error
}

// Read implements io.Reader.
func (k *keepsError) Read(p []byte) (n int, _ error) {
	if k.err == nil {
		n, k.err = k.from.Read(p)
	}
	return n, k.err
}

// startsLikeTar reports whether r has tar's magic number. Test for tar first, because a tar archive starts with a file
// name, and that name could be mistaken for another format's magic number.
func startsLikeTar(r *bufio.Reader) bool {
	const magicAt, blockSize = 257, 512
	block, err := r.Peek(blockSize)
	return err == nil && bytes.HasPrefix(block[magicAt:], []byte("ustar"))
}

func (u *unpacker) tar(r *tar.Reader) error {
	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := u.tarEntry(r, header); err != nil {
			return err
		}
	}
}

func (u *unpacker) tarEntry(r io.Reader, h *tar.Header) error {
	const gnuListedFolder, gnuLabel = 'D', 'V'
	if h.Typeflag == tar.TypeXGlobalHeader || h.Typeflag == gnuLabel {
		return nil
	}
	name, err := u.admit(h.Name)
	if err != nil {
		return err
	}
	name = strings.Clone(name) // otherwise, keeping the name would keep its whole header in memory
	mode := h.FileInfo().Mode()
	switch h.Typeflag {
	case tar.TypeDir, gnuListedFolder:
		return u.folder(name, mode, h.ModTime)
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		if isSparse(h) {
			r = sparse{r, h.Size}
		}
		return u.file(name, r, mode, h.ModTime)
	case tar.TypeSymlink:
		return u.box.symlink(name, h.Linkname)
	case tar.TypeLink:
		to, err := localName(h.Linkname)
		if err != nil {
			return err
		}
		return u.box.link(name, to)
	case tar.TypeFifo:
		return u.box.pipe(name, mode)
	default:
		return fmt.Errorf("the entry '%s' isn't a file, a folder, a link or a pipe", h.Name)
	}
}

func (u *unpacker) gunzip(file io.Reader, name string) error {
	if _, err := u.admit(name); err != nil {
		return err
	}
	r, err := gzip.NewReader(file)
	if err != nil {
		return err
	}
	return u.file(name, r, 0o644, time.Time{})
}

// admit validates an archive entry's name, and returns the entry's path in the sandbox.
func (u *unpacker) admit(name string) (string, error) {
	local, err := localName(name)
	if err == nil && local == u.archive {
		err = fmt.Errorf("the entry '%s' is the archive's own name", name)
	}
	return local, err
}

func (u *unpacker) folder(name string, mode os.FileMode, changed time.Time) error {
	if name == "." {
		return nil // an archive must not change the mode of the sandbox itself
	}
	if err := u.box.folder(name); err != nil {
		return err
	}
	u.folders = append(u.folders, folderEntry{name, mode.Perm(), changed})
	return nil
}

func (u *unpacker) file(name string, content io.Reader, mode os.FileMode, changed time.Time) error {
	if err := u.box.write(name, content, mode); err != nil {
		return fmt.Errorf("the entry '%s': %w", name, err)
	}
	u.box.touch(name, changed)
	return nil
}
