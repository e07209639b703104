//go:build unix

package pluginhost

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

// checkShared returns an error if a folder belongs to anybody but root or this process's user, or if all users can write to it. They could
// create a daemon's folders before it does, and replace the links through which it starts plugins.
func checkShared(dir string) error {
	var info unix.Stat_t
	if err := unix.Lstat(dir, &info); err != nil {
		return fmt.Errorf("find the owner of %s: %w", dir, err)
	}
	if owner := int(info.Uid); owner != 0 && owner != os.Geteuid() {
		return fmt.Errorf("%s belongs to user %d, who could take over this daemon; change its owner, or remove it if you didn't create it", dir, owner)
	}
	if err := unix.Stat(dir, &info); err != nil { // the mode of a link means nothing
		return fmt.Errorf("find the mode of %s: %w", dir, err)
	}
	if info.Mode&unix.S_IWOTH != 0 {
		return fmt.Errorf("all users can write to %s, so they could take over this daemon; use another folder, "+
			"or give it the mode 0711 and remove what they have put there", dir)
	}
	return nil
}

func same(f *os.File, dir string) bool {
	held, err := f.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(dir)
	return err == nil && os.SameFile(held, there)
}
