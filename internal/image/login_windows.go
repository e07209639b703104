package image

import "os/exec"

// killAsGroup does nothing: on Windows, a command's context ends only the command.
func killAsGroup(*exec.Cmd) {}
