//go:build unix && !linux

package proc

import (
	"context"
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Process is a handle for a process. This system has no pidfds, so a process can be found again only if it locks a file while it runs.
type Process struct {
	PID   int
	Start uint64 // not used here
	Child bool
	done  chan struct{} // closed when the process has ended
}

// Close does nothing here.
func (p *Process) Close() {}

// FindNamed finds nothing, because there is no portable way to list processes.
func FindNamed(...string) ([]*Process, error) { return nil, nil }

// BootID returns an empty id: this system doesn't need one to recognize processes from before a reboot.
func BootID() (string, error) { return "", nil }

// CloseInheritedOnExec does nothing here.
func CloseInheritedOnExec() error { return nil }

// PathOf returns the path of an open file.
func PathOf(f *os.File) string { return f.Name() }

// Fork starts a program with these file descriptors, in a new session.
func Fork(path string, args, env []string, files []uintptr, _ uintptr, _ string) (*Process, error) {
	pid, err := syscall.ForkExec(path, args, &syscall.ProcAttr{
		Dir: "/", Env: env, Files: files, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return nil, err
	}
	p := &Process{PID: pid, Child: true, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for {
			if _, err := syscall.Wait4(pid, nil, 0, nil); !errors.Is(err, syscall.EINTR) {
				return
			}
		}
	}()
	return p, nil
}

// Find returns a running process, or nil if it has ended. The process counts as running while it holds a lock on the given file.
func Find(pid int, _ uint64, file string) (*Process, error) {
	status, err := os.Open(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil //nolint:nilnil // nil means that the process has ended
	}
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(status.Fd()), unix.LOCK_SH|unix.LOCK_NB); err == nil {
		return nil, status.Close()
	}
	p := &Process{PID: pid, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer status.Close() //nolint:errcheck // the file is only locked, never written, so a Close error is harmless
		for errors.Is(unix.Flock(int(status.Fd()), unix.LOCK_SH), unix.EINTR) {
			continue
		}
	}()
	return p, nil
}

// StartTime returns 0: this system doesn't say when a process started.
func StartTime(pid int) (uint64, error) { return 0, syscall.Kill(pid, 0) }

// Runs always returns false, because this system has no pidfds or start times to identify a process.
func Runs(int, uint64) bool { return false }

// Signal sends a signal. It's no error if the process has ended.
func (p *Process) Signal(s syscall.Signal) error {
	select {
	case <-p.done:
		return nil
	default:
		return syscall.Kill(p.PID, s)
	}
}

// Wait returns when the process has ended, or with an error when ctx ends.
func (p *Process) Wait(ctx context.Context) error {
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// accept accepts a connection, which inherits the listening socket's non-blocking mode.
func accept(socket int) (int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, _, err := syscall.Accept(socket)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	return fd, err
}
