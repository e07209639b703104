//go:build linux

package resolver

import (
	"encoding/json"
	"net"
	"net/netip"
	"reflect"
	"testing"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// udpScheduler starts a scheduler that answers with the given number of records. It serves only UDP, as if behind a firewall.
func udpScheduler(t *testing.T, records int) netip.AddrPort {
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { packets.Close() })
	answer := func(w dns.ResponseWriter, query *dns.Msg) {
		m := new(dns.Msg).SetReply(query)
		for n := range records {
			header := dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			m.Answer = append(m.Answer, &dns.A{Hdr: header, A: net.IPv4(10, 0, byte(n>>8), byte(n))})
		}
		m.Truncate(min(int(query.IsEdns0().UDPSize()), taskdns.MaxDatagram-400))
		taskdns.Sign(m, "team.mezzo")
		w.WriteMsg(m)
	}
	keys := taskdns.Keys(func(string) string { return "KEY" })
	go (&dns.Server{PacketConn: packets, TsigProvider: keys, Handler: dns.HandlerFunc(answer)}).ActivateAndServe()
	return netip.MustParseAddrPort(packets.LocalAddr().String())
}

func TestSchedulerWithoutTCP(t *testing.T) {
	t.Parallel()
	for records, whole := range map[int]bool{1: true, 74: true, 200: true, 500: false} {
		c := &container{Record: Record{Zone: Zone{Domain: "team.mezzo", Key: "KEY", Servers: []netip.AddrPort{udpScheduler(t, records)}}}}
		m := c.schedulers(lookup{name: "web.team.mezzo.", kind: dns.TypeA}, new(dns.Msg).SetQuestion("web.", dns.TypeA))[0](t.Context())
		if m == nil || m.Truncated == whole || len(m.Answer) < min(records, 400) {
			t.Errorf("%d records: got %.200v", records, m)
		}
	}
}

// Forwarders take over containers that release 0.1.0 started, so they must be able to read that release's records.
func TestRecordOfTheRelease(t *testing.T) {
	t.Parallel()
	var r Record
	err := json.Unmarshal([]byte(`{"pid":7,"ticket":{"Domain":"team.mezzo","Key":"KEY","Servers":["127.0.0.1:5055"]}}`), &r)
	want := Zone{Domain: "team.mezzo", Key: "KEY", Servers: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:5055")}}
	if err != nil || !reflect.DeepEqual(r.Zone, want) {
		t.Errorf("got %+v, %v", r, err)
	}
}
