package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// execute makes cmd run the opened file, through a symbolic link to its descriptor. Without the link, the kernel would
// name the process after the descriptor's number. The child resolves the path before its descriptors are closed on
// exec. Only a script needs a descriptor that stays open, because its interpreter opens it again. The caller must close
// the returned files after the start.
func execute(cmd *exec.Cmd, b *Binary, link string) (opened []*os.File, err error) {
	descriptor := int(b.file.Fd())
	if b.script {
		cmd.ExtraFiles = []*os.File{b.file}
		descriptor = 3
	} else if opened, err = keepClear(cmd, descriptor); err != nil {
		return opened, err
	}
	cmd.Path = link
	if err := os.Symlink(fmt.Sprintf("/proc/self/fd/%d", descriptor), link); err != nil {
		return opened, fmt.Errorf("name the process: %w", err)
	}
	return opened, nil
}

// keepClear makes sure that the descriptor still refers to the program in the child. Between fork and exec, Go may move
// one of its own pipes to the lowest number above all descriptors that it was given. So keepClear gives it one with a
// higher number than the program's.
func keepClear(cmd *exec.Cmd, descriptor int) ([]*os.File, error) {
	stdin := cmd.Stdin.(*os.File)
	above, err := unix.FcntlInt(stdin.Fd(), unix.F_DUPFD_CLOEXEC, descriptor+1)
	if err != nil {
		return nil, fmt.Errorf("duplicate its standard input: %w", err)
	}
	again := os.NewFile(uintptr(above), stdin.Name())
	cmd.Stdin = again
	return []*os.File{again}, nil
}

// maxScript limits the size of a script in bytes. A copy stays in memory as long as its process lives.
const maxScript = 256 << 20

// seal replaces a script's file by a copy in memory that every user can read and nobody can change.
func (b *Binary) seal() error {
	if b.size > maxScript {
		return fmt.Errorf("the script has %d bytes, more than %d", b.size, maxScript)
	}
	name, flags := "mezzo-plugin", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate(name, flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3 there is no such flag, and every file is executable
		fd, err = unix.MemfdCreate(name, flags)
	}
	if err != nil {
		return fmt.Errorf("create an executable file in memory for a script (check the sysctl vm.memfd_noexec): %w", err)
	}
	sealed := os.NewFile(uintptr(fd), name)
	if err := fill(sealed, b.file); err != nil {
		sealed.Close()
		return err
	}
	info, err := sealed.Stat()
	if err != nil {
		sealed.Close()
		return err
	}
	b.file.Close()
	b.file, b.size, b.changed = sealed, info.Size(), info.ModTime()
	return nil
}

func fill(sealed, from *os.File) error {
	if _, err := io.Copy(sealed, io.LimitReader(from, maxScript)); err != nil {
		return err
	}
	const seals = unix.F_SEAL_WRITE | unix.F_SEAL_GROW | unix.F_SEAL_SHRINK | unix.F_SEAL_SEAL
	if _, err := unix.FcntlInt(sealed.Fd(), unix.F_ADD_SEALS, seals); err != nil {
		return fmt.Errorf("seal the copy: %w", err)
	}
	_, err := sealed.Seek(0, io.SeekStart)
	return err
}

// wait waits for the process to end. Then it kills the rest of the process group, while the ID can't belong to another
// one yet.
func (group) wait(process *os.Process) {
	for {
		err := unix.Waitid(unix.P_PID, process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	_ = syscall.Kill(-process.Pid, syscall.SIGKILL)
}

// PeerUID returns the user ID of the process that listens at the other end of a unix socket.
func PeerUID(conn syscall.Conn) (int, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var optErr error
	if err := raw.Control(func(fd uintptr) {
		cred, optErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return 0, err
	}
	if optErr != nil {
		return 0, optErr
	}
	return int(cred.Uid), nil
}
