//go:build unix

package machine

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// leaveSignal makes an agent end its tasks and leave the cluster.
const leaveSignal = syscall.SIGUSR1

func checkSystem() error { return nil }

// tryLock locks a file until it's closed. It returns false if somebody else has a lock on it.
func tryLock(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// tryShare is like tryLock, but several callers can have the lock together.
func tryShare(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// runAs makes a command run with the rights of another user.
func runAs(cmd *exec.Cmd, uid, gid uint32) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: gid}}
}
