//go:build unix

package image

import (
	"os/exec"
	"syscall"
)

// killAsGroup sets up a command so that canceling its context also kills its children, because many credential helpers are scripts.
func killAsGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
