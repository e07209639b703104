package network

import (
	"encoding/binary"
	"net"
	"net/netip"
	"syscall"
)

// kernelRoutes returns the IPv4 routes of all routing tables, because VPNs such as Tailscale don't use the main table.
func kernelRoutes() (all Routes) {
	dump, _ := syscall.NetlinkRIB(syscall.RTM_GETROUTE, syscall.AF_INET) // on error, the caller still has the interfaces' subnets
	messages, _ := syscall.ParseNetlinkMessage(dump)
	names := map[int]string{}
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		names[i.Index] = i.Name
	}
	for _, m := range messages {
		if r, ok := parseRoute(&m, names); ok {
			all = append(all, r)
		}
	}
	return all
}

// parseRoute parses a netlink route message. It rejects routes to the machine's own addresses, and routes that only lead to another table.
func parseRoute(m *syscall.NetlinkMessage, interfaces map[int]string) (r Route, ok bool) {
	var header syscall.RtMsg
	if _, err := binary.Decode(m.Data, binary.NativeEndian, &header); err != nil || m.Header.Type != syscall.RTM_NEWROUTE {
		return r, false
	}
	switch header.Type {
	case syscall.RTN_UNICAST:
		r.Interface = "several" // the fallback for a route with several next hops, which names no interface
	case syscall.RTN_BLACKHOLE, syscall.RTN_UNREACHABLE, syscall.RTN_PROHIBIT:
		r.Interface = nowhere
	default:
		return r, false
	}
	to := netip.IPv4Unspecified()
	attributes, err := syscall.ParseNetlinkRouteAttr(m)
	for _, a := range attributes {
		switch a.Attr.Type {
		case syscall.RTA_DST:
			to, _ = netip.AddrFromSlice(a.Value)
		case syscall.RTA_OIF:
			r.Interface = interfaces[int(binary.NativeEndian.Uint32(a.Value))]
		}
	}
	r.To = netip.PrefixFrom(to, int(header.Dst_len))
	return r, err == nil
}
