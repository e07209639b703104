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
	const path, number = "dev/null", 1<<8 | 3 // the folder gives it its usual name in /proc
	return openOnOwnMount(path, unix.O_RDWR, func(top int) error {
		return errors.Join(unix.Mkdirat(top, "dev", 0o755), unix.Mknodat(top, path, unix.S_IFCHR, number), unix.Fchmodat(top, path, 0o666, 0))
	})
}
