package daemon

import (
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/winjob"
)

// openFiles returns a large number, because Windows has no such limit.
func openFiles() int { return 1 << 20 }

func runtimeRoot() string { return filepath.Join(os.TempDir(), "mezzo") }

// isRoot reports whether this process is an administrator or the system. Policies then see its tasks as those of root.
func isRoot() bool { return windows.GetCurrentProcessToken().IsElevated() }

// osVersion returns the version with the build, such as 10.0.20348.
func osVersion() string {
	v := windows.RtlGetVersion()
	return fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
}

func newLauncher(name string, c launcher.Config) (*launcher.Launcher, error) {
	if name != "" && name != "windows" {
		return nil, fmt.Errorf("launcher = %q doesn't work on Windows: remove it", name)
	}
	winjob.PassOnInterrupts()
	c.Sandboxes, c.SwitchUser = "", false
	return launcher.New(c)
}

// notifyLeave does nothing: only the service manager can ask for that.
func notifyLeave(chan<- os.Signal) {}

// notifyHangup does nothing: Windows has no SIGHUP, and waiting for one would take a thread.
func notifyHangup(chan<- os.Signal) {}

// keptPorts keeps no ports. Tasks in the machine's network have the agent's own rights anyway.
type keptPorts struct{ out *os.File }

func newKeptPorts(*slog.Logger) (*keptPorts, error) { return &keptPorts{}, nil }
func (*keptPorts) keepOwn(net.Listener) error       { return nil }
func (*keptPorts) keepMaster(string)                {}
func (*keptPorts) close()                           {}

// space returns the free and all bytes of a folder's volume, or zeros if they are unknown.
func space(dir string) (free, total uint64) {
	if name, err := windows.UTF16PtrFromString(dir); err == nil {
		_ = windows.GetDiskFreeSpaceEx(name, &free, &total, nil)
	}
	return free, total
}

func freeSpace(dir string) (bytes, inodes uint64, ok bool) {
	free, total := space(dir)
	return free, math.MaxUint64, total > 0
}

func totalDisk(dir string) uint64 {
	_, total := space(dir)
	return megabytes(total)
}

func usedShare(dir string) float64 {
	free, total := space(dir)
	return float64(total-free) / float64(max(total, 1))
}
