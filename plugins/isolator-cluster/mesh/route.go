//go:build linux

package mesh

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	// routeProtocol marks a route as belonging to a Mezzo agent. No routing daemon has registered this number.
	routeProtocol = 77
	tunnelMetric  = 100
	// leastFallbackMetric is above tunnelMetric, so the tunnel's route wins over the fallback route as long as both exist.
	leastFallbackMetric = 1 << 24
)

// routes manages an agent's fallback route, which marks the cluster's address range as unreachable. The tunnel's route vanishes if
// wireguard-go dies, and packets for containers would then take the default route unencrypted. So the fallback is always in place.
type routes struct {
	// metric comes from the instance name, so each agent on a machine has a route of its own.
	metric int
}

func routesOf(instance string) routes {
	return routes{metric: leastFallbackMetric + int(crc32.ChecksumIEEE([]byte(instance))>>8)}
}

func listRoutes() ([]netlink.Route, error) {
	all, err := dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, netlink.FAMILY_V4) })
	if err != nil {
		return nil, fmt.Errorf("list the machine's routes: %w", err)
	}
	return all, nil
}

func (r routes) owns(route netlink.Route) bool {
	return route.Protocol == routeProtocol && route.Priority == r.metric
}

func (r routes) claimed(all []netlink.Route, addresses netip.Prefix) bool {
	return slices.ContainsFunc(all, func(route netlink.Route) bool { return r.owns(route) && prefixOf(route.Dst) == addresses })
}

// claim adds the fallback route for an address range. It then deletes the fallback route for any previous range.
func (r routes) claim(all []netlink.Route, addresses netip.Prefix) error {
	if r.claimed(all, addresses) {
		return nil
	}
	route := &netlink.Route{Dst: ipNetOf(addresses), Type: unix.RTN_UNREACHABLE, Protocol: routeProtocol, Priority: r.metric}
	if err := netlink.RouteReplace(route); err != nil {
		return fmt.Errorf("add a route for the range %s: %w", addresses, err)
	}
	return r.release(all)
}

func (r routes) release(all []netlink.Route) error {
	for _, route := range all {
		if r.owns(route) {
			if err := deleteRoute(route); err != nil {
				return err
			}
		}
	}
	return nil
}

// routeInto routes an address range through a device. The routes to local containers are more specific, so they still win.
func routeInto(link netlink.Link, all []netlink.Route, addresses netip.Prefix) error {
	index, found := link.Attrs().Index, false
	for _, route := range all {
		switch {
		case route.Protocol != routeProtocol || route.Priority != tunnelMetric:
		case prefixOf(route.Dst) == addresses && route.LinkIndex == index:
			found = true
		case prefixOf(route.Dst) == addresses:
			return errors.New("another agent on this machine has the tunnel, so this one's containers can't reach other machines: run one agent on each machine")
		case route.LinkIndex == index:
			if err := deleteRoute(route); err != nil {
				return err
			}
		}
	}
	if found {
		return nil
	}
	route := &netlink.Route{Dst: ipNetOf(addresses), LinkIndex: index, Scope: netlink.SCOPE_LINK, Protocol: routeProtocol, Priority: tunnelMetric}
	if err := netlink.RouteAdd(route); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("route the range %s into the tunnel: %w", addresses, err)
	}
	return nil
}

func deleteRoute(r netlink.Route) error {
	err := netlink.RouteDel(&netlink.Route{Dst: r.Dst, Type: r.Type, Scope: r.Scope, Protocol: r.Protocol, Priority: r.Priority})
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("delete the route to %s: %w", r.Dst, err)
	}
	return nil
}
