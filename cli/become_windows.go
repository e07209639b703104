package cli

import (
	"os"
	"os/exec"
	"os/signal"
)

// become runs the program as a child and exits as it does, because Windows can't replace a process.
func become(path string, arguments []string) error {
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // the child gets Ctrl-C, too
	cmd := exec.Command(path+".exe", arguments...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := cmd.Run()
	if cmd.ProcessState != nil {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	return err
}
