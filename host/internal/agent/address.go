package agent

import (
	"log/slog"
	"net"
	"net/netip"
)

// chooseAddress picks the address that the agent advertises on a new connection to the master. The agent's tasks are advertised at
// that address too, so loopback would send their clients to the wrong machine. If the configured address is loopback, the agent
// therefore advertises the connection's local address. Its API still listens on loopback, and clients reach it through the master.
func (a *Agent) chooseAddress(e MasterConnected) {
	a.link.advertised = a.cfg.Address
	host, port, _ := net.SplitHostPort(a.cfg.Address) // the daemon has validated it
	configured, _ := netip.ParseAddr(host)
	if host != "localhost" && !configured.IsLoopback() {
		return
	}
	ip := host
	if e.Local.IsValid() && !e.Local.IsLoopback() {
		ip = e.Local.Unmap().WithZone("").String()
		a.link.advertised = net.JoinHostPort(ip, port)
	}
	if ip != a.cfg.IP {
		a.cfg.IP = ip
		a.log(slog.LevelInfo, "advertised address chosen", slog.String("address", a.link.advertised), slog.String("configured", a.cfg.Address))
	}
}
