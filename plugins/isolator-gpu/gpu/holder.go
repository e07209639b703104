//go:build linux

package gpu

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A task could open enough files, or start enough processes, to make the search for holders take minutes.
const (
	thoroughSearch = time.Second      // after this, it looks only at the first descriptors of each process
	searchTimeout  = 10 * time.Second // after this, it stops
)

// holders returns the processes that have a GPU open, although their containers weren't given it. It can't see a descriptor that waits
// in a socket, for example.
func (i *Isolator) holders(uuid string, began time.Time) (pids []int) {
	devices := i.ledger.ownDevices(uuid)
	all, _ := os.ReadDir("/proc") // without it, there is nothing to find
	deadline := began.Add(thoroughSearch)
	for _, entry := range all {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if time.Since(began) > searchTimeout {
			i.log.Warn("too many processes to check which of them have a GPU open; skipping the rest", "gpu", uuid, "processes", len(all))
			break
		}
		process := kernel.ProcFolder(pid)
		names, _ := cgroupNames(process) // it may have ended
		if i.ledger.intrudes(uuid, names) && hasOpen(process, devices, deadline) && !isAdministrator(process) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// hasOpen reports whether a process has one of some devices open. After the deadline, it looks only at the first descriptors.
func hasOpen(process string, devices []isolator.Device, deadline time.Time) bool {
	folder, err := os.Open(process + "/fd")
	if err != nil {
		return false
	}
	defer folder.Close() //nolint:errcheck // only read
	for {
		fds, err := folder.Readdirnames(64)
		for _, fd := range fds {
			var s unix.Statx_t // without asking the file's server, which may never answer
			if unix.Statx(int(folder.Fd()), fd, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE, &s) != nil || s.Mode&unix.S_IFMT != unix.S_IFCHR {
				continue
			}
			if slices.ContainsFunc(devices, func(d isolator.Device) bool { return d.Major == int64(s.Rdev_major) && d.Minor == int64(s.Rdev_minor) }) {
				return true
			}
		}
		if err != nil || time.Now().After(deadline) {
			return false
		}
	}
}

// isAdministrator reports whether a process has root's power over the machine. Monitoring programs in privileged containers open all GPUs.
func isAdministrator(process string) bool {
	status, _ := os.ReadFile(process + "/status") // it may have ended
	_, after, _ := strings.Cut(string(status), "\nCapEff:\t")
	var capabilities uint64
	_, _ = fmt.Sscanf(after, "%x", &capabilities)
	return strings.Contains(string(status), "\nUid:\t0\t") && capabilities&(1<<unix.CAP_SYS_ADMIN) != 0
}

// ownDevices returns the devices that belong to a GPU alone. MIG devices share some.
func (l *ledger) ownDevices(uuid string) []isolator.Device {
	l.mu.Lock()
	defer l.mu.Unlock()
	var own, others []isolator.Device
	for _, g := range l.gpus {
		if g.UUID == uuid {
			own = slices.Clone(g.Devices)
		} else {
			others = append(others, g.Devices...)
		}
	}
	return slices.DeleteFunc(own, func(d isolator.Device) bool { return slices.Contains(others, d) })
}
