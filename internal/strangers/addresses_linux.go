package strangers

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// maxAddressAge is how long the list of addresses is used before it's read again.
const maxAddressAge = 5 * time.Second

// ownAddresses caches this machine's addresses. The zero value is empty until the first read. It's safe for concurrent use.
type ownAddresses struct {
	mu      sync.Mutex
	all     map[netip.Addr]bool
	at      time.Time
	reading bool
}

// get returns the addresses, which the caller must not change. If they're old, it reads them again in the background, because tasks can
// keep the kernel from answering.
func (a *ownAddresses) get() map[netip.Addr]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.reading && time.Since(a.at) > maxAddressAge {
		a.reading = true
		go a.read()
	}
	return a.all
}

func (a *ownAddresses) read() {
	found, _ := net.InterfaceAddrs() // without them, more clients are identified by their address
	all := make(map[netip.Addr]bool, len(found))
	for _, one := range found {
		if prefix, err := netip.ParsePrefix(one.String()); err == nil {
			all[prefix.Addr()] = true
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.all, a.at, a.reading = all, time.Now(), false
}
