package launcher

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// seal copies a program into memory, where nobody can change it, and returns a path that leads this process and its children to the copy.
// The path is valid until the file is closed. Every container contains a process that runs mezzo-init: if root in one of them managed to
// write to its program, that would otherwise be the one that all others are started with.
func seal(path string) (string, *os.File, error) {
	from, err := os.Open(path)
	if err != nil {
		return "", nil, err
	}
	defer from.Close() //nolint:errcheck // only read
	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate(initName, flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3 there is no such flag, and every file is executable
		fd, err = unix.MemfdCreate(initName, flags)
	}
	if err != nil {
		return "", nil, fmt.Errorf("create an executable file in memory (check the sysctl vm.memfd_noexec): %w", err)
	}
	low := os.NewFile(uintptr(fd), initName)
	defer low.Close() //nolint:errcheck // nothing is lost
	if _, err := io.Copy(low, from); err != nil {
		return "", nil, err
	}
	if _, err := unix.FcntlInt(low.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_WRITE|unix.F_SEAL_GROW|unix.F_SEAL_SHRINK|unix.F_SEAL_SEAL); err != nil {
		return "", nil, err
	}
	// Despite the seals, any user could open the file for writing, and a program can't be run while it's open for writing.
	if err := low.Chmod(0o555); err != nil {
		return "", nil, err
	}
	// Between fork and exec, a child gives the lowest numbers to its own descriptors, and others to copies of them. So the path leads to
	// this process's descriptor and not to the child's.
	const clear = 100
	high, err := unix.FcntlInt(low.Fd(), unix.F_DUPFD_CLOEXEC, clear)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), high), os.NewFile(uintptr(high), initName), nil
}
