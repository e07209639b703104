//go:build unix

package posix

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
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
	logger := cmp.Or(c.Logger, slog.Default())
	r, err := initclient.New(initclient.Config{Folder: c.RuntimeDir, InitPath: c.InitPath, Log: logger})
	if err != nil {
		return nil, fmt.Errorf("start the posix containerizer: %w", err)
	}
	own := plain{r, initclient.Abilities}
	c.Runtime = containerizer.IsolatorInstance{Name: "posix", Isolator: own, Launcher: own}
	l, err := launcher.New(c)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the posix containerizer: %w", err), r.Close())
	}
	logger.Warn("tasks run as plain processes, without isolation; for containers, run the agent as root on Linux",
		"system", runtime.GOOS, "uid", os.Geteuid())
	return l, nil
}

// plain is the runtime of plain processes.
type plain struct {
	*initclient.Runtime
	containerizer.InProcess
}
