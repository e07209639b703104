//go:build unix

package plainfile

import (
	"errors"
	"fmt"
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
