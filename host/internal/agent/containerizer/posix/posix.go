//go:build unix

package posix

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

// New returns a containerizer, and logs a warning that it doesn't isolate tasks.
func New(c launcher.Config) (*launcher.Launcher, error) {
	c.SwitchUser = c.SwitchUser && os.Geteuid() == 0
	if info, err := os.Stat(c.Sandboxes); err == nil && c.SwitchUser && info.Mode().Perm() == 0o700 { // restricted by the linux launcher
		if err := os.Chmod(c.Sandboxes, 0o755); err != nil { //nolint:gosec // tasks reach their sandboxes through it
			return nil, fmt.Errorf("start the posix containerizer: %w", err)
		}
	}
	c.Namespaces, c.Sandboxes = false, ""
	l, err := launcher.New(c)
	if err != nil {
		return nil, fmt.Errorf("start the posix containerizer: %w", err)
	}
	logger := c.Logger
	if logger == nil {
		logger = slog.Default()
	}
	logger.Warn("tasks run as plain processes, without isolation; for containers, run the agent as root on Linux",
		"system", runtime.GOOS, "uid", os.Geteuid())
	return l, nil
}
