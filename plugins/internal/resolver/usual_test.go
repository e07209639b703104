//go:build linux

package resolver

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/miekg/dns"
)

// After any reply but NXDOMAIN, musl wouldn't go on to try a job's short name.
func TestOutsideNamesDoNotExistWithoutServers(t *testing.T) {
	t.Parallel()
	network, err := os.Open("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	c := &container{network: network}
	c.Usual = filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(c.Usual, []byte("nameserver 0.0.0.0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := c.askServers(t.Context(), "udp", new(dns.Msg).SetQuestion("outside.test.", dns.TypeA))
	if m == nil || m.Rcode != dns.RcodeNameError {
		t.Errorf("got %v, want NXDOMAIN", m)
	}
}
