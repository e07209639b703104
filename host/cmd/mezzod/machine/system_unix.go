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

// restartSignal makes a daemon hand over the lead, and exit with follower.RestartCode.
const restartSignal = syscall.SIGUSR2

// Detached returns the attributes of a process that outlives its parent and the parent's process group.
func Detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func checkSystem() error { return nil }

// tryLock takes an exclusive lock that lasts until f is closed. It returns false if the file is already locked.
func tryLock(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// tryShare is like tryLock, but takes a shared lock.
func tryShare(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

func runAs(cmd *exec.Cmd, uid, gid uint32) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: gid}}
}
