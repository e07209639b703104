//go:build linux

package resolver

import (
	"net"

	"github.com/miekg/dns"
)

// isLookup reports whether a query is a plain lookup, rather than a zone transfer or an update.
func isLookup(query *dns.Msg) bool {
	kind := query.Question[0].Qtype
	return query.Opcode == dns.OpcodeQuery && kind != dns.TypeAXFR && kind != dns.TypeIXFR
}

// correctMachineName replaces the address that Debian's /etc/hosts gives to the machine's own name. A DNS server on the
// machine returns that loopback address, which in a container would lead to the container itself.
func (c *container) correctMachineName(m *dns.Msg) {
	for _, r := range m.Answer {
		if a, ok := r.(*dns.A); ok && a.A.Equal(net.IPv4(127, 0, 1, 1)) {
			a.A = c.machineAddress()
		}
	}
}

// machineAddress returns the address from which the machine reaches the schedulers, or else the container's gateway.
func (c *container) machineAddress() net.IP {
	for _, server := range c.Zone.Servers {
		conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(server)) // this only looks up the route
		if err != nil {
			continue
		}
		local, ok := conn.LocalAddr().(*net.UDPAddr)
		_ = conn.Close() // it has sent nothing
		if ok && !local.IP.IsLoopback() {
			return local.IP
		}
	}
	return c.gateway()
}
