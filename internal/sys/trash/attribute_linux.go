package trash

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
)

// links returns how many names a file has.
func links(info fs.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(stat.Nlink) //nolint:unconvert // the type differs between architectures
	}
	return 1
}

// clearAttributes undoes chattr +i and +a.
func clearAttributes(root *os.Root, name string) {
	const locked = 0x10 | 0x20 // FS_IMMUTABLE_FL and FS_APPEND_FL
	clearFlags(root, name, locked)
}

// admitProjects undoes chattr +P, with which the owner of a folder keeps out the folders of other projects. It reports whether
// it has changed anything.
func admitProjects(folder *os.Root) bool {
	const inherit = 0x20000000 // FS_PROJINHERIT_FL
	return clearFlags(folder, ".", inherit)
}

func clearFlags(root *os.Root, name string, which uint32) (changed bool) {
	f, err := plainfile.OpenIn(root, name)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // only read from
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	return err == nil && flags&which != 0 && unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags&^which)) == nil
}

// removeACLs removes the rights that a folder's owner has given to others, and those that new files would inherit.
func removeACLs(dir string) error {
	for _, name := range []string{"system.posix_acl_access", "system.posix_acl_default"} {
		if err := unix.Lremovexattr(dir, name); err != nil && !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.ENOTSUP) {
			return &fs.PathError{Op: "remove the ACLs of", Path: dir, Err: err}
		}
	}
	return nil
}

func withPrivileges(do func() error) error { return do() }
