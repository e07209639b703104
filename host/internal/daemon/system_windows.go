package daemon

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
)

func runtimeRoot() string { return filepath.Join(os.TempDir(), "mezzo") }

// isRoot reports whether this process is elevated: an administrator or SYSTEM. Policies then treat its tasks as root's.
func isRoot() bool { return windows.GetCurrentProcessToken().IsElevated() }

func newLauncher(name string, c launcher.Config) (*launcher.Launcher, error) {
	if name != "" && name != "windows" {
		return nil, fmt.Errorf("launcher = %q doesn't work on Windows: remove it", name)
	}
	// Re-enable Ctrl-C, in case the agent inherited the "ignore Ctrl-C" setting from its parent process.
	_, _, _ = windows.NewLazySystemDLL("kernel32.dll").NewProc("SetConsoleCtrlHandler").Call(0, 0)
	c.Sandboxes, c.SwitchUser = "", false
	return launcher.New(c)
}

// notifyLeave does nothing: on Windows, only the service manager can ask an agent to leave.
func notifyLeave(chan<- os.Signal) {}

// notifyHangup does nothing: Windows has no SIGHUP, and waiting for one would take a thread.
func notifyHangup(chan<- os.Signal) {}
