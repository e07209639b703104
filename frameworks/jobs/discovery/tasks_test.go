package discovery

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
)

// boundTo is a fake socket that implements only LocalAddr.
type boundTo struct {
	net.PacketConn

	address string
}

func (b boundTo) LocalAddr() net.Addr {
	return net.UDPAddrFromAddrPort(netip.MustParseAddrPort(b.address))
}

func TestServersOfAnAgent(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		listen, self string
		peers        []string
		agent, want  string
	}{
		{"127.0.0.1:5055", "127.0.0.1", nil, "127.0.0.1", "[127.0.0.1:5055]"},
		{"127.0.0.1:5055", "127.0.0.1", nil, "192.0.2.9", "[]"}, // on the agent, 127.0.0.1 would be the agent itself
		{"[::]:5055", "127.0.0.1", nil, "192.0.2.9", "[192.0.2.1:5055]"},
		{"[::]:5055", "198.51.100.1", nil, "192.0.2.9", "[198.51.100.1:5055]"},
		{"192.0.2.1:53", "192.0.2.1", []string{"192.0.2.2", "192.0.2.1"}, "192.0.2.9", "[192.0.2.1:53 192.0.2.2:53]"},
	} {
		d := NewTaskDNS(boundTo{address: c.listen}, &DNS{}, c.self)
		d.SetPeers(c.peers)
		d.sources.Store(netip.MustParseAddr("192.0.2.9"), netip.MustParseAddr("192.0.2.1"))
		if got := fmt.Sprint(d.Servers(c.agent)); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
