//go:build linux

package archive

import (
	"archive/tar"
	"errors"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// normalize changes a header from an archive into the one that the unpacked entry will have. Its names become paths below the top folder.
func normalize(h *tar.Header) (err error) {
	if h.Name, err = inside(h.Name); err != nil {
		return err
	}
	if min(h.Uid, h.Gid) < 0 || int64(max(h.Uid, h.Gid)) >= math.MaxUint32 {
		return errors.New("its owner or group is out of range")
	}
	switch h.Typeflag {
	case tar.TypeLink:
		h.Linkname, err = inside(h.Linkname)
		return err
	case tar.TypeSymlink:
		h.Mode, h.PAXRecords = 0o777, nil
		return nil
	case tar.TypeCont:
		h.Typeflag = tar.TypeReg
	}
	h.Mode, h.Linkname = h.Mode&0o7777, ""
	return normalizeACLs(h)
}

// setMetadata applies a header's metadata to an entry. The owner comes first, because chown clears setuid bits and capabilities.
func setMetadata(folder *os.File, name string, h *tar.Header) error {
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
	if err := unix.Chmod(entry, uint32(h.Mode)); err != nil { //nolint:gosec // 12 bits
		return err
	}
	return writeAttributes(entry, h.PAXRecords)
}

func setTime(folder *os.File, name string, modified unix.Timespec) error {
	return unix.UtimesNanoAt(descriptor(folder), name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
}
