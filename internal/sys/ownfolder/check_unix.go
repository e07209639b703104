//go:build unix

package ownfolder

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Check returns an error if a folder belongs to anybody but root or this process's user, or if all users can write to it. If dir is a link,
// the link's owner counts, too. Check ignores the folders above, so that root can run a daemon in a user's checkout.
func Check(dir string) error {
	dir = filepath.Clean(dir) // with a slash at the end, Lstat would follow a link
	link, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	folder, err := os.Stat(dir)
	if err != nil {
		return err
	}
	for _, info := range []fs.FileInfo{link, folder} {
		owner := int(info.Sys().(*syscall.Stat_t).Uid) //nolint:forcetypeassert // it always is on Unix
		if owner != 0 && owner != os.Geteuid() {
			return fmt.Errorf("%s belongs to user %d, who could take over Mezzo; change its owner, or remove it if you didn't create it", dir, owner)
		}
	}
	if folder.Mode()&0o002 != 0 {
		return fmt.Errorf("all users can write to %s, so they could take over Mezzo; use another folder. "+
			"If only Mezzo uses this one, you can instead give it the mode 0711 and remove what they have put there", dir)
	}
	return nil
}
