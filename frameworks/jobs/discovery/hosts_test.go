package discovery

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// A query that waits keeps its memory, and over TCP also a turn that others need.
func TestQueriesDoNotWaitForASlowResolver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Int64
		d := &DNS{hosts: hosts{lookup: func(_ context.Context, _, name string) ([]netip.Addr, error) {
			if lookups.Add(1); name != "agent0" {
				time.Sleep(lookupTime / 2)
			}
			return []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, name[len(name)-1]})}, nil
		}}}
		var endpoints []Endpoint
		for n := range 10 {
			endpoints = append(endpoints, Endpoint{Address: fmt.Sprint("agent", n)})
		}
		expect := func(records int, wait time.Duration, asked int64) {
			t.Helper()
			m, began := new(dns.Msg).SetQuestion("web.team.mezzo.", dns.TypeA), time.Now()
			complete := d.list(m, endpoints, "", "", asker{})
			if synctest.Wait(); len(m.Answer) != records || complete != (records == 10) || time.Since(began) != wait || lookups.Load() != asked {
				t.Errorf("got %d records (complete: %v) after %v and %d lookups", len(m.Answer), complete, time.Since(began), lookups.Load())
			}
		}
		expect(1, firstWait, 10)
		expect(1, 0, 10)
		time.Sleep(lookupTime)
		expect(10, 0, 10)
		time.Sleep(refreshTime)
		expect(10, 0, 20)
		expect(10, 0, 20)
		time.Sleep(lookupTime)
	})
}
