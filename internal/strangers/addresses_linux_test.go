package strangers

import (
	"net/netip"
	"testing"
	"time"
)

// A local user who connects from one of the machine's addresses to another must not share a source with root's clients.
func TestLocalUserBetweenTwoAddresses(t *testing.T) {
	t.Parallel()
	first, second, other := netip.MustParseAddrPort("192.0.2.1:1"), netip.MustParseAddrPort("192.0.2.2:1"), netip.MustParseAddrPort("192.0.2.3:1")
	o := &owners{addresses: ownAddresses{all: map[netip.Addr]bool{first.Addr(): true, second.Addr(): true}, at: time.Now().Add(time.Hour)}}
	o.start(func(ends) int { return 1000 }, func() {})
	defer o.close()
	for client, want := range map[netip.AddrPort]string{first: "user 1000", other: "192.0.2.3"} {
		if got := o.sources(ends{client, second})[0]; got != want {
			t.Errorf("the source of %s is %q, want %q", client, got, want)
		}
	}
}

func TestOwnAddressesAreRead(t *testing.T) {
	t.Parallel()
	o := newOwners()
	defer o.close()
	if all := o.addresses.get(); !all[netip.MustParseAddr("127.0.0.1")] {
		t.Errorf("the machine's addresses are %v", all)
	}
}
