package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// CheckRlimit returns an error if this process can't give a child the requested hard limit. Without this check, the
// child would fail just before it runs its command, and the reason would appear only in the task's output.
func CheckRlimit(resource int, hard uint64) error {
	name, value := kernel.RlimitName(resource), strconv.FormatUint(hard, 10)
	if hard == unix.RLIM_INFINITY {
		value = "unlimited"
	}
	if resource == unix.RLIMIT_NOFILE {
		text, _ := os.ReadFile("/proc/sys/fs/nr_open") // on error, skip this check; the child reports a limit that it can't set
		if most, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && hard > most {
			return fmt.Errorf("set %s to %s: the machine's sysctl fs.nr_open allows at most %d", name, value, most)
		}
	}
	var own unix.Rlimit
	if err := unix.Getrlimit(resource, &own); err != nil {
		return fmt.Errorf("read the agent's %s: %w", name, err)
	}
	if hard > own.Max && !raisesRlimits() {
		return fmt.Errorf("set %s to %s: the agent's own hard limit is %d, and it lacks CAP_SYS_RESOURCE to raise it; "+
			"ask for less, or start the agent with a higher limit", name, value, own.Max)
	}
	return nil
}

// raisesRlimits reports whether this process may raise hard limits. That takes CAP_SYS_RESOURCE in the initial user namespace.
func raisesRlimits() bool {
	const firstNamespace = 0xEFFFFFFD // the kernel's PROC_USER_INIT_INO
	var users unix.Stat_t
	if unix.Stat("/proc/self/ns/user", &users) == nil && users.Ino != firstNamespace {
		return false
	}
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_SYS_RESOURCE) != 0
}
