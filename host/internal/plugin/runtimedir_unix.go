//go:build unix

package plugin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// lockName is empty, because the folder itself is locked.
const lockName = ""

// claimDir creates and locks a folder. The lock ends when release is called, which also removes the folder, or when the
// process ends.
func claimDir(dir string) (release func(), err error) {
	for try := 0; ; try++ {
		err := makePassable(filepath.Dir(dir))
		if err == nil {
			// Don't change its mode yet: the parent may belong to another user, who could replace the new folder with a link.
			err = os.Mkdir(dir, 0o700)
		}
		if errors.Is(err, os.ErrNotExist) && try < 10 {
			continue // another daemon has just removed the parent, because it was empty
		} else if err != nil && !errors.Is(err, os.ErrExist) {
			return nil, err
		}
		f, err := os.Open(dir)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			f.Close()
			if errors.Is(err, unix.EWOULDBLOCK) {
				return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
			}
			return nil, fmt.Errorf("lock %s: %w", dir, err)
		}
		// The last owner may have removed the folder between Open and Flock.
		if same(f, dir) {
			return func() {
				_ = os.RemoveAll(dir)
				f.Close()
			}, nil
		}
		f.Close()
	}
}

func same(f *os.File, dir string) bool {
	held, err := f.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(dir)
	return err == nil && os.SameFile(held, there)
}
