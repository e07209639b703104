package zookeeper

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
)

// NewHostProvider returns the server list for one connection; pass it to zk.WithHostProvider. It resolves the servers'
// names again for each round of attempts, so the connection survives DNS errors and follows servers to new addresses.
// The library's default provider resolves the names only once, and gives up if any name is unknown.
func NewHostProvider() zk.HostProvider {
	return &hostProvider{lookUp: net.DefaultResolver.LookupHost}
}

type hostProvider struct {
	lookUp  func(ctx context.Context, host string) ([]string, error)
	servers []string

	mu sync.Mutex
	// untried are the addresses that remain in this round.
	untried []string
	// attempts counts the connection attempts since the last successful connection.
	attempts int
}

// Init stores the servers' addresses. It checks their syntax, but doesn't resolve them.
func (h *hostProvider) Init(servers []string) error {
	for _, server := range servers {
		if host, _, err := net.SplitHostPort(server); err != nil || host == "" {
			return fmt.Errorf("invalid server %q; want HOST:PORT", server)
		}
	}
	h.servers = servers
	return nil
}

// Len returns the number of servers.
func (h *hostProvider) Len() int { return len(h.servers) }

// Next returns the address to try. It sets retryStart after a failed round, so that the zk library fails pending requests and pauses.
func (h *hostProvider) Next() (address string, retryStart bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.untried) == 0 {
		retryStart = h.attempts > 0
		if h.resolve(context.Background()) != nil {
			h.untried = h.servers // the library then fails to dial them, and logs why
		}
	}
	h.attempts++
	address, h.untried = h.untried[0], h.untried[1:]
	return address, retryStart
}

// Connected discards the untried addresses, because they may be outdated by the time the connection breaks.
func (h *hostProvider) Connected() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.untried, h.attempts = nil, 0
}

// resolve starts a new round of attempts by filling h.untried with all servers' addresses, shuffled. It fails only if no name resolves.
func (h *hostProvider) resolve(ctx context.Context) (first error) {
	var all []string
	for _, server := range h.servers {
		host, port, _ := net.SplitHostPort(server)
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		ips, err := h.lookUp(limited, host)
		cancel()
		first = cmp.Or(first, err)
		for _, ip := range ips {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	if len(all) == 0 {
		return first
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	h.untried = all
	return nil
}
