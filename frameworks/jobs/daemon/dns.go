package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
)

// publicDNS returns a DNS server that answers for the teams that have dns = true.
func (t *teams) publicDNS() *discovery.DNS {
	return &discovery.DNS{Domain: t.config.DNSDomain, Public: &t.public}
}

// serveTaskDNS starts the DNS server for tasks. Call it before the teams' first update. The API must use the returned
// listener instead of l, because DNS over TCP may share the API's port.
func (c *Config) serveTaskDNS(ctx context.Context, group *errgroup.Group, t *teams, l net.Listener, log *slog.Logger) (net.Listener, error) {
	if c.TaskDNSListen == "off" {
		return l, nil
	}
	packets, err := net.ListenPacket("udp", cmp.Or(c.TaskDNSListen, c.Listen))
	if err != nil && c.TaskDNSListen == "" { // the config didn't ask for this port, so don't fail to start
		log.Warn("tasks can't resolve the names of jobs; set task_dns_listen", "error", err)
		return l, nil
	} else if err != nil {
		return nil, fmt.Errorf("open task_dns_listen: %w", err)
	}
	context.AfterFunc(ctx, func() { packets.Close() })
	server := discovery.NewTaskDNS(packets, t.publicDNS(), hostOf(c.Advertise))
	t.tasks = server
	group.Go(server.Serve)
	shared, own := streamAddresses(addrPort(packets.LocalAddr()), addrPort(l.Addr()))
	for _, address := range own {
		streams, err := listen(ctx, address.String(), log)
		if err != nil {
			log.Warn("tasks may get only a part of long DNS answers", "error", err)
			continue
		}
		group.Go(func() error { return server.ServeStreams(streams) })
	}
	if shared {
		return server.Share(l), nil
	}
	return l, nil
}

// streamAddresses decides where to serve DNS over TCP. Its arguments are the DNS server's UDP address and the API's address.
// It reports whether DNS must share the API's listener, and returns the addresses on which DNS needs its own listeners.
func streamAddresses(names, api netip.AddrPort) (shared bool, own []netip.AddrPort) {
	switch {
	case names.Port() != api.Port():
		return false, []netip.AddrPort{names}
	case names == api || api.Addr().IsUnspecified():
		return true, nil
	case !names.Addr().IsUnspecified():
		return false, []netip.AddrPort{names}
	}
	// The API already uses this port on one address, so DNS can't listen on the wildcard address. Listen on the other addresses instead.
	all, _ := net.InterfaceAddrs() // if this fails, resolvers can use only UDP
	for _, a := range all {
		prefix, _ := netip.ParsePrefix(a.String())
		if address := prefix.Addr(); address.IsGlobalUnicast() && address != api.Addr() {
			own = append(own, netip.AddrPortFrom(address, names.Port()))
		}
	}
	return true, own
}

func addrPort(socket net.Addr) netip.AddrPort {
	a, _ := netip.ParseAddrPort(socket.String()) // can't fail for a TCP or UDP address
	return a
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return cmp.Or(host, "0.0.0.0")
}
