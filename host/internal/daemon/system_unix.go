//go:build unix

package daemon

import (
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/linux"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/posix"
)

// runtimeRoot returns the default folder for sockets and other files that aren't needed after a reboot.
func runtimeRoot() string {
	if runtime.GOOS == "darwin" { // it has no /run, and its TMPDIR is too long for sockets
		return "/tmp/mezzo-" + strconv.Itoa(os.Geteuid())
	}
	if os.Geteuid() == 0 {
		return "/run/mezzo"
	}
	return filepath.Join(os.TempDir(), "mezzo-"+strconv.Itoa(os.Geteuid()))
}

// isRoot reports whether this process may do anything on the machine.
func isRoot() bool { return os.Geteuid() == 0 }

// newLauncher returns the containerizer with a name, or without one the best that this process can have.
func newLauncher(name string, c launcher.Config) (*launcher.Launcher, error) {
	switch {
	case name == "windows":
		return nil, errors.New(`launcher = "windows" needs Windows: remove it`)
	case name == "linux", usesLinux(name):
		return linux.New(c)
	}
	return posix.New(c)
}

// notifyLeave passes on SIGUSR1. As in Mesos, it makes the agent end its tasks and leave the cluster.
func notifyLeave(c chan<- os.Signal) { signal.Notify(c, syscall.SIGUSR1) }

func notifyHangup(c chan<- os.Signal) { signal.Notify(c, syscall.SIGHUP) }
