//go:build linux

package resolver

import (
	"net"

	"github.com/miekg/dns"
)

func isLookup(query *dns.Msg) bool {
	kind := query.Question[0].Qtype
	return query.Opcode == dns.OpcodeQuery && kind != dns.TypeAXFR && kind != dns.TypeIXFR
}

// correctMachineName replaces 127.0.1.1 in a reply with the machine's real address. Debian's /etc/hosts maps the machine's
// name to 127.0.1.1, and a DNS server on the machine repeats that. But in a container, 127.0.1.1 is the container itself.
func (c *container) correctMachineName(m *dns.Msg) {
	for _, r := range m.Answer {
		if a, ok := r.(*dns.A); ok && a.A.Equal(net.IPv4(127, 0, 1, 1)) {
			a.A = c.machineAddress()
		}
	}
}

// machineAddress returns the machine's source address toward the schedulers. If there is none, it returns the container's gateway.
func (c *container) machineAddress() net.IP {
	for _, server := range c.allSchedulers() {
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
