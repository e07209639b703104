package doctor

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

const (
	// patience is the timeout for a master's or registry's response.
	patience = 10 * time.Second
	// maxSkew is how far the clock may differ from a master's. It allows for latency and the Date header's one-second resolution.
	maxSkew = 15 * time.Second
)

// each checks the addresses concurrently, and returns the findings in the addresses' order.
func each(ctx context.Context, addresses []string, check func(context.Context, string) []Finding) []Finding {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	found := make([][]Finding, len(addresses))
	var running sync.WaitGroup
	for i, address := range addresses {
		running.Go(func() { found[i] = check(ctx, address) })
	}
	running.Wait()
	return slices.Concat(found...)
}

// checkMasters connects to each master as the agent would, and compares the clocks.
func checkMasters(ctx context.Context, a *config.Agent) []Finding {
	return each(ctx, a.Masters, func(ctx context.Context, master string) []Finding {
		skew, err := transport.ReachMaster(ctx, a, master)
		found := []Finding{fine("%s accepts this agent's connection", master)}
		if err != nil {
			found = []Finding{unreachable(master, err, "systemctl start mezzo-master    # on that machine")}
		}
		found = named("masters", found)
		if skew.Abs() > maxSkew {
			off := failure(syncClock, "the clock is %s off from that of %s", skew.Abs().Round(time.Second), master)
			found = append(found, named("clock", []Finding{off})...)
		}
		return found
	})
}

// unreachable returns the finding for a failed connection. The start argument is the command to suggest if nothing is listening.
func unreachable(address string, err error, start string) Finding {
	var dns *net.DNSError
	var dial *net.OpError
	switch {
	case errors.As(err, &dns):
		return failure("getent hosts "+shell.Word(dns.Name), "%s: %v; correct the name, or add it to DNS or /etc/hosts", address, err)
	case errors.Is(err, syscall.ECONNREFUSED):
		refused := address
		if errors.As(err, &dial) && dial.Addr != nil { // a master may have redirected the agent to another port
			refused = dial.Addr.String()
		}
		return failure(start, "nothing answers at %s (connection refused)", refused)
	case errors.As(err, &dial) && dial.Op == "dial" && dial.Addr != nil && dial.Net != "unix":
		host, _, _ := net.SplitHostPort(dial.Addr.String())
		return failure("ip route get "+host, "%s: %v; check the route and the firewalls", address, err)
	}
	return failure("", "%s: %v", address, err)
}
