//go:build linux

package cluster

import (
	"fmt"
	"os"
	"strings"
)

// PeakMemory returns the highest resident memory of the daemon so far, in MB.
func (d *Daemon) PeakMemory() int {
	d.T.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.PID()))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kb := 0
	if _, _ = fmt.Sscan(rest, &kb); kb == 0 {
		d.T.Fatalf("read the daemon's peak memory: %v", err)
	}
	return kb / 1000
}
