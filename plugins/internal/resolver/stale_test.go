//go:build linux

package resolver

import (
	"fmt"
	"net"
	"testing"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

func TestOnlyLastingRepliesOutliveTheSchedulers(t *testing.T) {
	t.Parallel()
	c, l := &container{}, lookup{name: "db.team.mezzo.", kind: dns.TypeA}
	query := new(dns.Msg).SetQuestion(l.name, l.kind)
	for n, step := range []struct {
		code          int
		lasting, kept bool
	}{
		{dns.RcodeSuccess, false, false}, {dns.RcodeSuccess, true, true}, {dns.RcodeServerFailure, true, true}, {dns.RcodeNameError, true, false},
	} {
		m := new(dns.Msg).SetRcode(query, step.code).SetEdns0(taskdns.SmallDatagram, false)
		m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: l.name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 1}, A: net.IPv4(10, 64, 0, 1)}}
		if step.lasting {
			taskdns.Lasting.Add(m, "")
		}
		c.stale.note(l, m)
		if got := c.askSchedulers(t.Context(), l, query); (got != nil && len(got.Answer) == 1) != step.kept {
			t.Errorf("step %d: got %v", n, got)
		}
	}
}

func TestBridgeWithATunnelIsNotClosed(t *testing.T) {
	t.Parallel()
	link := func(index, master int) netlink.LinkAttrs { return netlink.LinkAttrs{Index: index, MasterIndex: master} }
	bridges, ports := closedBridges([]netlink.Link{
		&netlink.Bridge{LinkAttrs: link(1, 0)}, &netlink.Veth{LinkAttrs: link(2, 1)},
		&netlink.Bridge{LinkAttrs: link(3, 0)}, &netlink.Veth{LinkAttrs: link(4, 3)}, &netlink.Vxlan{LinkAttrs: link(5, 3)},
	})
	if got := fmt.Sprint(bridges[1], ports[2], bridges[3], ports[4]); got != "true true false false" {
		t.Errorf("got %s", got)
	}
}
