package agent

import (
	"net"
	"net/netip"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

func TestAdvertisedAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		configured, local, want string
	}{
		"remote master":   {configured: "127.0.0.1:5051", local: "10.0.0.2", want: "10.0.0.2:5051"},
		"localhost":       {configured: "localhost:5051", local: "::ffff:10.0.0.2", want: "10.0.0.2:5051"},
		"IPv6":            {configured: "[::1]:5051", local: "fd00::2", want: "[fd00::2]:5051"},
		"local master":    {configured: "127.0.0.9:5051", local: "127.0.0.1", want: "127.0.0.9:5051"},
		"Unix socket":     {configured: "127.0.0.1:5051", want: "127.0.0.1:5051"},
		"another address": {configured: "10.1.0.2:5051", local: "10.0.0.2", want: "10.1.0.2:5051"},
		"a name":          {configured: "agent1:5051", local: "10.0.0.2", want: "agent1:5051"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(cfg *Config) {
				cfg.Address = c.configured
				cfg.IP, _, _ = net.SplitHostPort(c.configured)
			})
			e := MasterConnected{Conn: testConn, Epoch: testEpoch, Welcome: &linkv1.Welcome{}}
			e.Local, _ = netip.ParseAddr(c.local)
			r.step(e)
			got := ""
			for _, effect := range r.did {
				if s, ok := effect.(SendMaster); ok {
					got = s.Msg.GetRegister().GetHttpAddress()
				}
			}
			if got != c.want || net.JoinHostPort(r.a.cfg.IP, "5051") != c.want {
				t.Errorf("the agent advertises %s, and its tasks have %s; want %s", got, r.a.cfg.IP, c.want)
			}
		})
	}
}
