package image

import (
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/sys/winenv"
)

// setApart keeps mezzo-fetch from getting a console, and adds the environment variables that every Windows program needs.
func setApart(cmd *exec.Cmd) {
	cmd.Env, cmd.SysProcAttr = append(winenv.System(), cmd.Env...), &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
}
