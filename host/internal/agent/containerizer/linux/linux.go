//go:build unix

// Package linux is the containerizer for agents that run as root on Linux. Every container has its own pid, mount, ipc and
// uts namespaces and its own /proc, and all its processes end with its mezzo-init. Isolators confine it further. The code
// is in package launcher, which package posix uses too.
package linux

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// New returns a containerizer. It needs root, because of the namespaces.
func New(c launcher.Config) (*launcher.Launcher, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New(`launcher = "linux" needs Linux: remove it, or use "posix"`)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("start the linux containerizer: namespaces need root")
	}
	if err := closeInheritedOnExec(); err != nil {
		return nil, fmt.Errorf("start the linux containerizer: %w", err)
	}
	c.Namespaces = true
	l, err := launcher.New(c)
	if err != nil {
		return nil, fmt.Errorf("start the linux containerizer: %w", err)
	}
	return l, nil
}

// closeInheritedOnExec keeps the descriptors that the agent has inherited out of new processes. If mezzo-fetch had one of the machine's folders
// open, a file URI could lead through it to the machine's /proc, and from there into the sandboxes of the user's other tasks.
func closeInheritedOnExec() error {
	all, err := os.ReadDir("/proc/self/fd")
	for _, e := range all {
		if fd, _ := strconv.Atoi(e.Name()); fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
	return err
}
