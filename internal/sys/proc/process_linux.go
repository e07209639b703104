package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/spawn"
)

// Process is a handle for a process. A signal sent through its pidfd can't reach any other process.
type Process struct {
	PID   int
	Start uint64 // the start time in ticks since boot, which distinguishes the process from a later one with the same PID
	Child bool   // the process is our child, so we must wait for it
	pidfd *os.File
}

// Close frees the pidfd. It doesn't end the process.
func (p *Process) Close() { _ = p.pidfd.Close() }

// Fd returns the pidfd.
func (p *Process) Fd() uintptr { return p.pidfd.Fd() }

// Fork starts a program with these file descriptors and namespace flags. If cgroup isn't empty, the program starts in
// that v2 cgroup.
func Fork(path string, args, env []string, files []uintptr, flags uintptr, cgroup string) (*Process, error) {
	pid, pidfd, err := spawn.Command{Path: path, Args: args, Env: env, Files: files, Flags: flags}.Start(cgroup)
	if err != nil {
		return nil, err
	}
	p := &Process{PID: pid, Child: true}
	if p.pidfd, err = pollable(pidfd); err == nil {
		p.Start, err = StartTime(pid)
	}
	if err != nil {
		_ = syscall.Kill(pid, syscall.SIGKILL)
		_, _ = syscall.Wait4(pid, nil, 0, nil)
		return nil, fmt.Errorf("hold the process: %w", err)
	}
	return p, nil
}

// Find returns the process with the given PID and start time, or nil if it has ended. The process needn't be the caller's child.
func Find(pid int, start uint64, _ string) (*Process, error) {
	p, err := Open(pid)
	if errors.Is(err, os.ErrProcessDone) {
		return nil, nil //nolint:nilnil // nil means that the process has ended
	}
	if err == nil && p.Start != start { // the pid has been reused
		p.Close()
		return nil, nil //nolint:nilnil // nil means that the process has ended
	}
	return p, err
}

// Open returns the process that currently has this ID, or os.ErrProcessDone.
func Open(pid int) (*Process, error) {
	p, err := holdProcess(pid)
	if err != nil {
		return nil, err
	}
	if p.Start, err = StartTime(pid); err == nil && !p.Ended() {
		return p, nil
	}
	p.Close()
	if err != nil && !IsGone(err) {
		return nil, fmt.Errorf("look at process %d: %w", pid, err)
	}
	return nil, os.ErrProcessDone
}

// holdProcess is like Open, but doesn't read the start time.
func holdProcess(pid int) (*Process, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	// If a thread has reused the pid, older kernels return EINVAL and newer ones ENOENT.
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return nil, os.ErrProcessDone
	}
	p := &Process{PID: pid}
	if err == nil {
		p.pidfd, err = pollable(fd)
	}
	if err != nil {
		return nil, fmt.Errorf("open process %d: %w", pid, err)
	}
	return p, nil
}

// IsGone reports whether err means that the process has exited.
func IsGone(err error) bool {
	return errors.Is(err, os.ErrProcessDone) || errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH)
}

func pollable(pidfd int) (*os.File, error) {
	if pidfd < 0 {
		return nil, errors.New("this kernel has no pidfds: Linux 5.4 or newer is needed")
	}
	if err := unix.SetNonblock(pidfd, true); err != nil {
		return nil, errors.Join(err, unix.Close(pidfd))
	}
	return os.NewFile(uintptr(pidfd), "pidfd"), nil
}

// Signal sends a signal. It returns nil if the process has already ended.
func (p *Process) Signal(s syscall.Signal) error {
	raw, err := p.pidfd.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	if err := raw.Control(func(fd uintptr) { sent = unix.PidfdSendSignal(int(fd), s, nil, 0) }); err != nil {
		return err
	}
	if errors.Is(sent, unix.ESRCH) {
		return nil
	}
	return sent
}

// Wait returns when the process and everything in its pid namespace has ended, or with an error when ctx ends.
func (p *Process) Wait(ctx context.Context) error {
	raw, err := p.pidfd.SyscallConn()
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = p.pidfd.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := raw.Read(pidfdReadable); err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return err
	}
	if p.Child {
		_, err = syscall.Wait4(p.PID, nil, 0, nil)
	}
	return err
}

// Ended reports whether the process has ended. After Close, it always returns true.
func (p *Process) Ended() bool {
	raw, err := p.pidfd.SyscallConn()
	if err != nil {
		return true
	}
	ended := true
	_ = raw.Control(func(fd uintptr) { ended = pidfdReadable(fd) })
	return ended
}

// Runs reports whether the process with the given PID and start time is still running.
func Runs(pid int, start uint64) bool {
	p, err := Find(pid, start, "")
	if p == nil {
		return err != nil // if Find failed, assume that the process is running
	}
	p.Close()
	return true
}

func pidfdReadable(fd uintptr) bool {
	list := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}} //nolint:gosec // a descriptor fits in an int32
	n, err := unix.Poll(list, 0)
	return err == nil && n == 1
}

// StartTime returns when a process started, in ticks since boot.
func StartTime(pid int) (uint64, error) {
	// Parse the file by hand, because every launch reads it several times, and the procfs library takes five times as long.
	fd, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd) //nolint:errcheck // the file is only read, so a Close error loses no data
	var line [1024]byte
	n, err := unix.Read(fd, line[:])
	if err != nil {
		return 0, err
	}
	const startField = 19 // counted from the end of the process's name, which can contain spaces and parentheses
	fields := bytes.Fields(line[bytes.LastIndexByte(line[:n], ')')+1 : n])
	if len(fields) <= startField {
		return 0, fmt.Errorf("/proc/%d/stat has no start time", pid)
	}
	return strconv.ParseUint(string(fields[startField]), 10, 64)
}

// FindNamed returns the current user's processes whose command line is exactly args.
func FindNamed(args ...string) ([]*Process, error) {
	return FindFunc(func(_ int, line []string) bool { return slices.Equal(line, args) })
}

// FindFunc returns the current user's processes whose ID and command line match.
func FindFunc(match func(pid int, args []string) bool) ([]*Process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var found []*Process
	for _, p := range all {
		if !runsAsSelf(p.PID) { // another user's task could block the /proc reads below, or pose as a mezzo-init
			continue
		}
		// Read the start time before the command line, so that Find notices if the PID is reused in between.
		stat, err := p.Stat()
		if err != nil {
			continue
		}
		line, err := p.CmdLine()
		if err != nil || !match(p.PID, line) {
			continue
		}
		if p, err := Find(p.PID, stat.Starttime, ""); err == nil && p != nil {
			found = append(found, p)
		}
	}
	return found, nil
}

// PathOf returns a short path to an open file. This process and others of the same user can use it.
func PathOf(f *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()) }

// BootID returns an id that changes when the machine is restarted.
func BootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the boot id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// CloseInheritedOnExec keeps this process's inherited file descriptors out of its children. Otherwise, mezzo-fetch
// could inherit a descriptor for one of the machine's folders. A file URI could use that descriptor to reach the
// machine's /proc, and from there the sandboxes of the user's other tasks.
func CloseInheritedOnExec() error {
	all, err := os.ReadDir("/proc/self/fd")
	for _, e := range all {
		if fd, _ := strconv.Atoi(e.Name()); fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
	return err
}

func accept(socket int) (int, error) {
	fd, _, err := unix.Accept4(socket, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
	return fd, err
}
