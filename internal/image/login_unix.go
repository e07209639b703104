//go:build unix

package image

import (
	"os/exec"
	"syscall"
)

// killAsGroup makes canceling a command's context kill its children too. Many helpers are scripts.
func killAsGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
