package agent

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// chooseAddress decides which address the agent advertises on a new connection. Tasks are advertised at the same address,
// so a loopback address would send their clients to the wrong machine. If loopback is configured, the agent advertises
// the connection's local address instead. The agent's API stays on loopback, and clients reach it through the master.
func (a *Agent) chooseAddress(e MasterConnected) {
	a.link.advertised = a.cfg.Address
	host, port, _ := net.SplitHostPort(a.cfg.Address) // the daemon has validated it
	configured, _ := netip.ParseAddr(host)
	if host != "localhost" && !configured.IsLoopback() {
		return
	}
	ip := host
	if e.Local.IsValid() && !e.Local.IsLoopback() && slices.Contains(e.Welcome.GetCapabilities(), linkv1.NewAddresses) {
		ip = e.Local.Unmap().WithZone("").String()
		a.link.advertised = net.JoinHostPort(ip, port)
	}
	if ip != a.cfg.IP {
		a.cfg.IP = ip
		a.log(slog.LevelInfo, "advertised address chosen", slog.String("address", a.link.advertised), slog.String("configured", a.cfg.Address))
	}
}
