//go:build linux

package filter

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
)

func (f *Filter) newLayout(l *leases) (layout, error) {
	made := layout{veths: InstanceVethPrefix(f.config.Instance), addresses: l.view.Network.Range.Masked(), blockBits: l.blockBits}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // interruptions are normal, because veths come and go all the time
		return layout{}, fmt.Errorf("list the machine's addresses: %w", err)
	}
	for _, a := range addresses {
		address, _ := netip.AddrFromSlice(a.IP.To4())
		if made.addresses.Contains(address) && !isOurs(a) { // the rules would block traffic to the machine's own address
			return layout{}, fmt.Errorf("the network's range %s contains the address %s of %s: choose another range", made.addresses, address, a.Label)
		}
	}
	made.exits, made.blocked = exitsAmong(addresses), f.config.Blocked
	if made.tasks, err = findCgroup(f.config.TaskCgroup); err != nil {
		f.config.Log.Warn("tasks on the agent's network can reach forwarded ports, unless isolator-cgroups has the controller net_cls", "error", err)
	}
	return made, nil
}

func (l *leases) sameLayout(other *leases) bool {
	return l.view.Network.Range == other.view.Network.Range && l.blockBits == other.blockBits
}

// allowLoopbackClients lets 127.0.0.1 connect through a veth. The "arrive" chain still keeps containers from reaching 127.0.0.1.
func allowLoopbackClients(veth string) error {
	setting := "/proc/sys/net/ipv4/conf/" + veth + "/route_localnet"
	if err := os.WriteFile(setting, []byte("1"), 0); err != nil {
		return fmt.Errorf("turn on a setting of the kernel: %w", err)
	}
	return nil
}

// machineAddresses returns the machine's IPv4 addresses, plus standIn. After an error, the set may be incomplete.
func machineAddresses() map[netip.Addr]bool {
	found := map[netip.Addr]bool{standIn: true}
	addresses, _ := netlink.AddrList(nil, netlink.FAMILY_V4)
	for _, a := range addresses {
		address, _ := netip.AddrFromSlice(a.IP.To4())
		found[address] = true
	}
	return found
}
