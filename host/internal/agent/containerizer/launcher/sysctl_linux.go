package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
)

// openNetwork lets every user in a container's own network ping, as Docker does, and perhaps use ports below 1024. In a user namespace,
// even root needs that, because its capabilities have no effect on a network namespace that belongs to the machine.
func openNetwork(r *record, lowPorts bool) error {
	namespace, err := os.Open(cmp.Or(r.JoinedNetwork, namespaceFolder(r)+"/ns/net"))
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // only read
	ours, err1 := os.Stat(agentNetwork)
	theirs, err2 := namespace.Stat()
	if err := errors.Join(err1, err2); err != nil || os.SameFile(ours, theirs) {
		return err
	}
	return inNetwork(namespace, func() error {
		err := replaceSysctl("ping_group_range", "1\t0", "0 2147483647")
		if lowPorts {
			err = errors.Join(err, replaceSysctl("ip_unprivileged_port_start", "1024", "0"))
		}
		return err
	})
}

// replaceSysctl changes a setting of this thread's network, unless a CNI plugin has replaced the kernel's default.
func replaceSysctl(name, usual, value string) error {
	path := "/proc/sys/net/ipv4/" + name
	now, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(now)) == usual {
		err = os.WriteFile(path, []byte(value), 0)
	}
	if err != nil {
		return fmt.Errorf("set net.ipv4.%s: %w", name, err)
	}
	return nil
}
