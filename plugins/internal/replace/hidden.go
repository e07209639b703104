//go:build linux

package replace

import (
	"errors"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

var errNoneHidden = errors.New("the file hides no earlier version")

// overwriteHidden writes the content to the file's previous version, which is still mounted under the current one. The
// caller can then switch to the new content atomically by unmounting the current version. Before Linux 6.5, this keeps
// mounts from piling up for a file that changes often, such as an identity token. Call it inside Container.apart.
func (c Container) overwriteHidden(path, content string) error {
	top, _, err := openSecret(path, c.Owner)
	if err != nil {
		return err
	}
	defer closeFD(top)
	if err := c.unmount(top); err != nil {
		return err
	}
	hidden, info, err := openSecret(path, c.Owner)
	if err != nil {
		return errNoneHidden
	}
	defer closeFD(hidden)
	if !c.isSecretMount(info.Mnt_id) { // don't overwrite a read-only volume that happens to come from one of the machine's ramfs mounts
		return errNoneHidden
	}
	if err := unix.MountSetattr(hidden, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}); err != nil {
		return err
	}
	fd, err := unix.Openat(c.Proc, pathOf(hidden), unix.O_WRONLY|unix.O_TRUNC|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), "hidden file")
	_, err = file.WriteString(content)
	return errors.Join(err, file.Close())
}

// isSecretMount reports whether a mount is a secret file that a runtime created.
func (c Container) isSecretMount(id uint64) bool {
	for line := range strings.Lines(readIn(c.Proc, "thread-self/mountinfo")) {
		if strings.HasPrefix(line, strconv.FormatUint(id, 10)+" ") {
			return strings.Contains(line, secretMount)
		}
	}
	return false
}
