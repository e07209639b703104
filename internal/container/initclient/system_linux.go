package initclient

import (
	"errors"
	"fmt"
	"os"
	goruntime "runtime"
	"time"

	"golang.org/x/sys/unix"
)

// seal copies a program into immutable memory, and returns a path that this process and its children can use to run the
// copy. The path is valid until the file is closed. Every container runs mezzo-init, so without the copy, root in one
// container might be able to overwrite the program that starts all other containers.
func seal(path string, system System) (string, *os.File, error) {
	program, err := os.ReadFile(path)
	if err != nil {
		return "", nil, err
	}
	low, err := -1, errors.ErrUnsupported
	if system != nil {
		low, err = system.Store(program)
	}
	if err != nil { // a runtime that can't mount can't run containers with images, so a memfd is protection enough
		low, err = copyToMemfd(program)
	}
	if err != nil {
		return "", nil, err
	}
	defer unix.Close(low) //nolint:errcheck // only the duplicate made below is used, so a Close error is harmless
	// The path uses this process's pid instead of /proc/self, because a child renumbers its file descriptors between
	// fork and exec, and may overwrite its own copy of this descriptor.
	const clear = 100
	high, err := unix.FcntlInt(uintptr(low), unix.F_DUPFD_CLOEXEC, clear)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), high), os.NewFile(uintptr(high), InitName), nil
}

func copyToMemfd(program []byte) (int, error) {
	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate(InitName, flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3, MFD_EXEC doesn't exist, and every memfd is executable
		fd, err = unix.MemfdCreate(InitName, flags)
	}
	if err != nil {
		return -1, fmt.Errorf("create an executable file in memory (check the sysctl vm.memfd_noexec): %w", err)
	}
	if err = WriteProgram(fd, program); err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_WRITE|unix.F_SEAL_GROW|unix.F_SEAL_SHRINK|unix.F_SEAL_SEAL)
	}
	if err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// WriteProgram writes the program to fd, and removes the file's write permission. Memfd seals aren't enough, because a
// sealed file can still be opened for writing, and Linux won't run a program while it's open for writing.
func WriteProgram(fd int, program []byte) error {
	for len(program) > 0 {
		n, err := unix.Write(fd, program)
		if err != nil {
			return err
		}
		program = program[n:]
	}
	return unix.Fchmod(fd, 0o555)
}

// calmInit sets a large timer slack while f starts a mezzo-init, which inherits the slack. Otherwise, mezzo-init's Go
// runtime would wake up every 20 microseconds during setup. On a busy machine, those wakeups cost more CPU time than
// all of its real work. mezzo-init resets its own slack, but Go's monitoring thread keeps the large value.
func calmInit(f func()) {
	const slack = 10 * time.Millisecond
	goruntime.LockOSThread()
	defer goruntime.UnlockOSThread()
	// An error here only makes the launch slower.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0)
	f()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 0, 0, 0, 0) // 0 restores the default slack
}

func reserve(f *os.File, length int64) error {
	err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, length)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return nil
	}
	return err
}
