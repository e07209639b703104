package launcher

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// seal copies a program into memory, where nobody can change it, and returns a path that leads this process and its children to the copy.
// The path is valid until the file is closed. Every container contains a process that runs mezzo-init: if root in one of them managed to
// write to its program, that would otherwise be the one that all others are started with.
func seal(path string) (string, *os.File, error) {
	program, err := os.ReadFile(path)
	if err != nil {
		return "", nil, err
	}
	low, err := copyToMount(program)
	if err != nil { // an agent that can't make mounts has no containers with images either
		low, err = copyToMemfd(program)
	}
	if err != nil {
		return "", nil, err
	}
	defer unix.Close(low) //nolint:errcheck // nothing is lost
	// Between fork and exec, a child renumbers its descriptors and may overwrite this one. So the path goes through
	// this process's folder in /proc, not through /proc/self.
	const clear = 100
	high, err := unix.FcntlInt(uintptr(low), unix.F_DUPFD_CLOEXEC, clear)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), high), os.NewFile(uintptr(high), initName), nil
}

// copyToMount puts a program on a read-only file system. Seals wouldn't keep root in an image from making it unusable with chmod.
func copyToMount(program []byte) (int, error) {
	return openOnOwnMount(initName, unix.O_RDONLY, func(top int) error {
		fd, err := unix.Openat(top, initName, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(writeProgram(fd, program), unix.Close(fd))
	})
}

// copyToMemfd puts a program into a sealed file.
func copyToMemfd(program []byte) (int, error) {
	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate(initName, flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3 there is no such flag, and every file is executable
		fd, err = unix.MemfdCreate(initName, flags)
	}
	if err != nil {
		return -1, fmt.Errorf("create an executable file in memory (check the sysctl vm.memfd_noexec): %w", err)
	}
	if err = writeProgram(fd, program); err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_WRITE|unix.F_SEAL_GROW|unix.F_SEAL_SHRINK|unix.F_SEAL_SEAL)
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// writeProgram fills a file, and removes the permission to write to it. A program can't be run while it's open for writing, and seals
// don't prevent opening it.
func writeProgram(fd int, program []byte) error {
	for len(program) > 0 {
		n, err := unix.Write(fd, program)
		if err != nil {
			return err
		}
		program = program[n:]
	}
	return unix.Fchmod(fd, 0o555)
}

// openOnOwnMount opens a file on a new, read-only tmpfs. It calls fill first, to create the file. The tmpfs isn't mounted
// anywhere, and lasts as long as the file is open.
func openOnOwnMount(path string, flags int, fill func(top int) error) (int, error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(fs) //nolint:errcheck // the open file keeps the file system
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
	// A child that was forked meanwhile has fill's files open until it runs its program.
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
