//go:build unix

// Package linux is the containerizer for Linux agents that run as root. It uses package launcher, with isolator-linux as the runtime.
package linux

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// New returns a containerizer. c.Runtime must be set. New needs root, because containers use namespaces.
func New(c launcher.Config) (*launcher.Launcher, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New(`launcher = "linux" needs Linux: remove it, or use "posix"`)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("start the linux containerizer: namespaces need root")
	}
	if err := proc.CloseInheritedOnExec(); err != nil {
		return nil, fmt.Errorf("start the linux containerizer: %w", err)
	}
	c.Namespaces = true
	l, err := launcher.New(c)
	if err != nil {
		return nil, fmt.Errorf("start the linux containerizer: %w", err)
	}
	return l, nil
}
