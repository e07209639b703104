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

// The other functions are never called, because Open fails.

const leaveSignal = syscall.SIGTERM

func tryLock(*os.File) bool           { return true }
func tryShare(*os.File) bool          { return true }
func runAs(*exec.Cmd, uint32, uint32) {}
