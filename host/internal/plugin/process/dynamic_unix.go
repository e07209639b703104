//go:build unix

package process

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// takeOver gives a plugin the files in its folder if it ran as a different dynamic user before.
func (c *credentials) takeOver(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	former, err := ownerOf(root, ".")
	if err != nil || former == c.uid || former < firstDynamic || former > lastDynamic {
		return err
	}
	return fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." { // own changes the folder itself last, in case the walk is interrupted
			return err
		}
		owner, err := ownerOf(root, name)
		if err == nil && owner == former {
			err = root.Lchown(name, c.uid, c.gid)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func ownerOf(root *os.Root, name string) (int, error) {
	info, err := root.Lstat(name)
	if err != nil {
		return 0, err
	}
	return int(info.Sys().(*syscall.Stat_t).Uid), nil //nolint:forcetypeassert // always, on Unix
}

// UserID returns the ID of the user that a plugin with this Spec.User runs as. It returns -1 for a dynamic user, which
// no account has.
func UserID(name string) (int, error) {
	if name == Dynamic {
		return -1, nil
	}
	c, err := lookupCredentials(name, "")
	if err != nil {
		return -1, err
	}
	return c.uid, nil
}
