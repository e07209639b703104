//go:build unix

package cli

import (
	"os"
	"syscall"
)

// become keeps the name that people typed, so that they find it in lists of processes.
func become(path string, arguments []string) error {
	return syscall.Exec(path, append([]string{os.Args[0]}, arguments...), os.Environ())
}
