package machine

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

func checkSystem() error {
	return errors.New("this doesn't work on Windows; see docs/windows.md for how to add an agent there")
}

// The rest of this file only has to compile. It's never used, because Open fails on Windows.

const leaveSignal, restartSignal = syscall.SIGTERM, syscall.SIGTERM

// Detached returns no attributes.
func Detached() *syscall.SysProcAttr { return nil }

func tryLock(*os.File) bool           { return true }
func tryShare(*os.File) bool          { return true }
func runAs(*exec.Cmd, uint32, uint32) {}
