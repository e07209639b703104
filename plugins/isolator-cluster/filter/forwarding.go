//go:build linux

package filter

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Setting ip_forward would make the machine a router for its neighbors, and would make Docker skip its own protection. So the Filter
// leaves ip_forward alone. It turns on forwarding per device instead, and drops forwarded packets that aren't for a container.

const (
	forwardingOff = "0"
	// forwardingByUs turns forwarding on, just as "1" does. The unusual value marks the devices that an agent changed,
	// so any agent can undo the change, even after a restart. If somebody sets ip_forward, the kernel overwrites the
	// value, so agents won't turn forwarding off.
	forwardingByUs = "77"
)

// uplink is a network device on which forwarding is enabled only for the containers' sake.
type uplink struct {
	name     string
	isBridge bool
}

func forwardingOf(device string) string { return "/proc/sys/net/ipv4/conf/" + device + "/forwarding" }

func readSetting(path string) string {
	value, _ := os.ReadFile(path) //nolint:gosec // the path is a sysctl file, which is missing only if its device is gone
	return strings.TrimSpace(string(value))
}

func isRouter() bool { return readSetting(forwardingOf("all")) != forwardingOff }

// listDevices returns the uplinks, and the cluster network's own devices. Both are empty if somebody else has turned on ip_forward.
func listDevices() (uplinks []uplink, ours []string, _ error) {
	if isRouter() {
		return nil, nil, nil
	}
	links, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // interrupted dumps are normal, because veths come and go all the time
		return nil, nil, fmt.Errorf("list the machine's devices: %w", err)
	}
	for _, link := range links {
		a := link.Attrs()
		switch {
		case isOurDevice(a.Name):
			ours = append(ours, a.Name)
		case a.Flags&net.FlagLoopback != 0 || a.MasterIndex != 0: // a bridge or bond receives its member devices' packets
		case slices.Contains([]string{forwardingOff, forwardingByUs}, readSetting(forwardingOf(a.Name))):
			uplinks = append(uplinks, uplink{a.Name, link.Type() == "bridge"})
		}
	}
	return uplinks, ours, nil
}

// StartForwarding lets the kernel forward the packets that arrive at a device.
func StartForwarding(device string) error {
	return switchForwarding(device, forwardingOff, forwardingByUs)
}

func switchForwarding(device, from, to string) error {
	if readSetting(forwardingOf(device)) != from {
		return nil
	}
	if err := os.WriteFile(forwardingOf(device), []byte(to), 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("switch forwarding for %s: %w", device, err)
	}
	return nil
}

// startForwarding turns on forwarding for the uplinks and our devices. Callers must first write the table that guards the uplinks.
func (l layout) startForwarding(ours []string) (err error) {
	for _, u := range l.uplinks {
		err = errors.Join(err, StartForwarding(u.name))
	}
	for _, device := range ours {
		err = errors.Join(err, StartForwarding(device))
	}
	return err
}

// stopForwarding undoes startForwarding, unless an nftables table shows that another agent on the machine still needs forwarding.
func stopForwarding(instance string) error {
	tables, err := new(nftables.Conn).ListTablesOfFamily(nftables.TableFamilyIPv4)
	if err != nil {
		return fmt.Errorf("list the tables of nftables: %w", err)
	}
	if isRouter() || slices.ContainsFunc(tables, func(t *nftables.Table) bool { return isOurTable(t) && t.Name != TableName(instance) }) {
		return nil
	}
	devices, err := os.ReadDir("/proc/sys/net/ipv4/conf")
	for _, device := range devices {
		err = errors.Join(err, switchForwarding(device.Name(), forwardingByUs, forwardingOff))
	}
	return err
}

// guardUplinks returns rules that keep the machine from routing for its neighbors. They drop new flows from an uplink that
// don't go to a container. Flows that another program redirects are exempt, and so are frames that stay on one bridge.
func (l layout) guardUplinks() (rules []clause) {
	for _, u := range l.uplinks {
		stray := rule(inDevice.startsWith(deviceKey(u.name)), outDevice.doesNotStartWith(VethPrefix), isNotRedirected)
		if u.isBridge {
			stray = rule(stray, outDevice.doesNotStartWith(deviceKey(u.name)))
		}
		rules = append(rules, rule(stray, drop))
	}
	return rules
}
