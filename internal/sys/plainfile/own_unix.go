//go:build unix

package plainfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// OpenOwn is like Open, but refuses symbolic and hard links, which could lead to somebody else's file. The file is in blocking mode.
func OpenOwn(path string, flags int) (*os.File, error) {
	f, err := Open(path, flags|syscall.O_NOFOLLOW)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); !info.Mode().IsRegular() || !ok || stat.Nlink != 1 {
			err = fmt.Errorf("open %s: %w with a single name", path, ErrNotRegular)
		}
	}
	if err == nil {
		err = syscall.SetNonblock(int(f.Fd()), false)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// OwnerMayRead reports whether the owner of a sandbox may read a file in it. The agent may be root, and somebody else's file may have been
// moved or linked into the sandbox.
func OwnerMayRead(sandbox, file fs.FileInfo) bool {
	top, ok := sandbox.Sys().(*syscall.Stat_t)
	st, ok2 := file.Sys().(*syscall.Stat_t)
	if !ok || !ok2 {
		return false
	}
	const group, others = 0o040, 0o004
	mode := file.Mode().Perm()
	return top.Uid == 0 || st.Uid == top.Uid || st.Gid == top.Gid && mode&group != 0 || mode&others != 0
}
