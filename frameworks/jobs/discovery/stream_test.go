package discovery

import (
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// resolverOf is a test client for a TaskDNS that serves two teams, named "team" and "other". Both teams have the same jobs.
// Signed queries use the key of "team". The team "other" isn't public.
type resolverOf struct {
	*testing.T

	addresses map[string]string // by protocol
}

func withTaskDNS(t *testing.T, test func(r resolverOf)) {
	withDirectory(t, func(d *Directory, change func(job.Change)) {
		c := job.Change{Notes: map[string]string{job.DNSKeyNote: "KEY"}}
		addJob(&c, "web", maxRecords)
		for _, i := range c.Instances {
			i.Ports = []job.BoundPort{{Name: "http", Number: 80, Protocol: "tcp"}}
		}
		change(c)
		packets, err := net.ListenPacket("udp", "127.0.0.1:0")
		streams, streamErr := net.Listen("tcp", "127.0.0.1:0")
		if err != nil || streamErr != nil {
			t.Error(err, streamErr)
			return
		}
		defer packets.Close()
		defer streams.Close()
		server := NewTaskDNS(packets, &DNS{Domain: "mezzo."}, "127.0.0.1")
		server.SetTeams([]*Directory{d})
		server.teams["other.mezzo."] = taskView{&DNS{Domain: "mezzo.", Teams: map[string]*Directory{"other": d}}, &Directory{Store: d.Store, Team: "other"}}
		go server.Serve()
		go http.Serve(server.Share(streams), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "API") }))
		test(resolverOf{t, map[string]string{"udp": packets.LocalAddr().String(), "tcp": streams.Addr().String()}})
	})
}

// send returns the reply to a query, and its size.
func (r resolverOf) send(protocol string, query []byte) (m *dns.Msg, size int) {
	m = new(dns.Msg)
	conn, err := dns.Dial(protocol, r.addresses[protocol])
	if err != nil {
		r.Error(err)
		return m, 0
	}
	defer conn.Close()
	conn.UDPSize = dns.MaxMsgSize
	conn.SetDeadline(time.Now().Add(time.Minute))
	conn.Write(query)
	raw, err := conn.ReadMsgHeader(nil)
	if err != nil || m.Unpack(raw) != nil {
		r.Errorf("over %s, the reply is %q, error %v", protocol, raw, err)
	}
	return m, len(raw)
}

func signed(m *dns.Msg, key string) []byte {
	taskdns.Sign(m, "team.mezzo")
	raw, _, _ := dns.TsigGenerateWithProvider(m, taskdns.Keys(func(string) string { return key }), "", false)
	return raw
}

// withTwoSignatures returns a query with a valid signature, followed by a second signature that has a key name but no MAC.
func withTwoSignatures(question, second string) []byte {
	// A signature covers the record count, so the first signature must be computed with a count that includes the second.
	m := new(dns.Msg).SetQuestion(question, dns.TypeA)
	taskdns.Sign(m, "team.mezzo")
	raw, _, _ := dns.TsigGenerateWithProvider(m, countingOneMore{func(string) string { return "KEY" }}, "", false)
	binary.BigEndian.PutUint16(raw[10:], 2)
	taskdns.Sign(m, second)
	record := make([]byte, maxQuery)
	end, _ := dns.PackRR(m.IsTsig(), record, 0, nil, false)
	return append(raw, record[:end]...)
}

type countingOneMore struct{ taskdns.Keys }

func (k countingOneMore) Generate(message []byte, t *dns.TSIG) ([]byte, error) {
	changed := append([]byte(nil), message...)
	changed[11]++
	return k.Keys.Generate(changed, t)
}

func TestOnlyOneValidSignatureCounts(t *testing.T) {
	t.Parallel()
	withTaskDNS(t, func(r resolverOf) {
		unsigned, _ := new(dns.Msg).SetQuestion("web.team.mezzo.", dns.TypeA).Pack()
		for name, query := range map[string][]byte{
			"no signature":               unsigned,
			"a wrong key":                signed(new(dns.Msg).SetQuestion("web.team.mezzo.", dns.TypeA), "GUESS"),
			"a second of another team":   withTwoSignatures("web.other.mezzo.", "other.mezzo"),
			"a second of a missing team": withTwoSignatures("web.other.mezzo.", "missing.mezzo"),
			"a second of the same team":  withTwoSignatures("web.team.mezzo.", "team.mezzo"),
		} {
			for protocol := range r.addresses {
				if m, _ := r.send(protocol, query); m.Rcode != dns.RcodeRefused || len(m.Answer) > 0 {
					t.Errorf("%s over %s: got %.300v", name, protocol, m)
				}
			}
		}
	})
}

func TestLongAnswersAreWholeOrMarked(t *testing.T) {
	t.Parallel()
	withTaskDNS(t, func(r resolverOf) {
		query := func(size uint16) []byte {
			return signed(new(dns.Msg).SetQuestion("_http._tcp.web.team.mezzo.", dns.TypeSRV).SetEdns0(size, false), "KEY")
		}
		for _, most := range []int{taskdns.SmallDatagram, taskdns.MaxDatagram} {
			if m, size := r.send("udp", query(uint16(most))); !m.Truncated || size > most || size < most-100 || m.IsTsig() == nil {
				t.Errorf("for %d bytes, got %d, truncated = %t", most, size, m.Truncated)
			}
		}
		if m, _ := r.send("tcp", query(0)); m.Truncated || len(m.Answer) != maxRecords || m.IsTsig() == nil {
			t.Errorf("over TCP, got %d records, truncated = %t", len(m.Answer), m.Truncated)
		}
		response, err := http.Get("http://" + r.addresses["tcp"])
		if err != nil {
			t.Error(err)
			return
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); string(body) != "API" {
			t.Errorf("on the same port, HTTP gets %q", body)
		}
	})
}
