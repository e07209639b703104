package launcher

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// openNull opens the null device for commands without input. If the agent may make mounts, that's a copy on a read-only file system,
// so that root in an image can't change the mode of the machine's /dev/null through its descriptor.
func openNull() (*os.File, error) {
	if fd, err := openOwnNull(); err == nil {
		return os.NewFile(uintptr(fd), os.DevNull), nil
	}
	return os.OpenFile(os.DevNull, os.O_RDWR, 0)
}

// reopenNull opens the same device again, so that commands don't share file locks and flags.
func reopenNull(null *os.File) (*os.File, error) {
	return os.OpenFile("/proc/self/fd/"+strconv.Itoa(int(null.Fd())), os.O_RDWR, 0)
}

func openOwnNull() (int, error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(fs) //nolint:errcheck // the open device keeps the file system
	if err := unix.FsconfigCreate(fs); err != nil {
		return -1, err
	}
	top, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(top)                     //nolint:errcheck // as above
	const path, number = "dev/null", 1<<8 | 3 // the folder gives it its usual name in /proc
	err = errors.Join(unix.Mkdirat(top, "dev", 0o755), unix.Mknodat(top, path, unix.S_IFCHR, number), unix.Fchmodat(top, path, 0o666, 0),
		unix.MountSetattr(top, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
	if err != nil {
		return -1, err
	}
	return unix.Openat(top, path, unix.O_RDWR|unix.O_CLOEXEC, 0)
}
