//go:build linux

package resolver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

// A server that is dead, silent or out of date doesn't hide the next server's answer.
func TestFirstGoodReply(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		good, denial := &dns.Msg{}, &dns.Msg{MsgHdr: dns.MsgHdr{Rcode: dns.RcodeNameError}}
		replying := func(m *dns.Msg) attempt { return func(context.Context) *dns.Msg { return m } }
		silent := func(ctx context.Context) *dns.Msg { <-ctx.Done(); return nil }
		for n, c := range []struct {
			attempts []attempt
			want     *dns.Msg
			after    time.Duration
		}{
			{[]attempt{replying(good), silent}, good, 0},
			{[]attempt{replying(nil), replying(denial), replying(good)}, good, 0},
			{[]attempt{silent, silent, replying(good)}, good, 2 * schedulerPatience},
			{[]attempt{silent, replying(denial)}, denial, timeout},
			{nil, nil, 0},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			began := time.Now()
			if got := first(ctx, schedulerPatience, exists, c.attempts); got != c.want || time.Since(began) != c.after {
				t.Errorf("case %d: got %v after %v", n, got, time.Since(began))
			}
			cancel()
		}
	})
}
