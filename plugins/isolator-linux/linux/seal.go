//go:build linux

package linux

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
)

// Store puts a program on a read-only file system. A sealed memfd isn't enough, because root in a container could still chmod it.
func (*system) Store(program []byte) (int, error) {
	return openOnOwnMount(initclient.InitName, unix.O_RDONLY, func(top int) error {
		fd, err := unix.Openat(top, initclient.InitName, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(initclient.WriteProgram(fd, program), unix.Close(fd))
	})
}

// Null opens a copy of the null device on a read-only file system. Otherwise, root in an image could use the file
// descriptor to change the mode of the machine's /dev/null.
func (*system) Null() (int, error) {
	const path, number = "dev/null", 1<<8 | 3 // with the "dev" folder, /proc shows the open file as /dev/null
	return openOnOwnMount(path, unix.O_RDWR, func(top int) error {
		return errors.Join(unix.Mkdirat(top, "dev", 0o755), unix.Mknodat(top, path, unix.S_IFCHR, number), unix.Fchmodat(top, path, 0o666, 0))
	})
}

// openOnOwnMount opens a file on a new, read-only tmpfs. It calls fill first, to create the file. The tmpfs isn't mounted
// anywhere, and lasts as long as the file is open.
func openOnOwnMount(path string, flags int, fill func(top int) error) (int, error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(fs) //nolint:errcheck // nothing is written to this descriptor, and the open file keeps the file system alive
	if err := unix.FsconfigCreate(fs); err != nil {
		return -1, err
	}
	top, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(top) //nolint:errcheck // as above
	if err := fill(top); err != nil {
		return -1, err
	}
	// Retry while the mount is busy. A child process that was forked while the fill function ran keeps the files open until exec.
	const patience = 10 * time.Second
	for begun := time.Now(); ; time.Sleep(time.Millisecond) {
		err := unix.MountSetattr(top, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
		if err == nil {
			return unix.Openat(top, path, flags|unix.O_CLOEXEC, 0)
		}
		if !errors.Is(err, unix.EBUSY) || time.Since(begun) > patience {
			return -1, err
		}
	}
}
