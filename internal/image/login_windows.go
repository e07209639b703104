package image

import "os/exec"

// killAsGroup does nothing. On Windows, canceling a command's context kills only the command, not its child processes.
func killAsGroup(*exec.Cmd) {}
