//go:build linux

package nemesis

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

const proxyPort = 31080

// proxies runs an nginx on each machine, in front of the web service. Each nginx looks up the service's addresses only at
// startup. It keeps using those addresses while the service's instances crash, move and are updated.
type proxies struct{ *game }

func proxyLane(machine int) string { return fmt.Sprint("pages through nginx on m", machine) }

func (p *proxies) start() {
	p.members[shop].start("proxy")
	for n := 1; n <= machines; n++ {
		p.repeat(proxyLane(n), time.Second, func(ctx context.Context) error {
			page, err := request(ctx, http.MethodGet, "http://"+address(n, proxyPort), "")
			if err == nil && page != shop {
				return fmt.Errorf("the page is %q", page)
			}
			return err
		})
	}
}

// judge reports the proxies' long outages. It excuses those caused by a fault on the proxy's own machine or by a broken
// tunnel. The instances behind a broken tunnel are still ready, so their addresses don't move.
func (p *proxies) judge() {
	for n := 1; n <= machines; n++ {
		p.judgeOutages(proxyLane(n), func(s sickness) bool {
			return s.machine == n || slices.ContainsFunc(p.tunnelCuts, func(at time.Duration) bool { return s.from <= at && at <= s.to })
		})
	}
}

func (p *proxies) whole(ctx context.Context, since time.Duration) error {
	for n := 1; n <= machines; n++ {
		if err := p.served(proxyLane(n), since); err != nil {
			return err
		}
	}
	return serving(ctx, p.members[shop], "proxy", machines)
}

func (p *proxies) finish(context.Context) error { return nil }
