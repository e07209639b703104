package link

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
)

// Agents whose certificates have no common name are told apart, too. Otherwise they could take each other's place.
func TestNameInCertificate(t *testing.T) {
	t.Parallel()
	hosts, addresses := []string{"a.example", "b.example"}, []net.IP{net.IPv4(10, 0, 0, 1)}
	for want, c := range map[string]*x509.Certificate{
		"agent-1":   {Subject: pkix.Name{CommonName: "agent-1"}, DNSNames: hosts},
		"a.example": {DNSNames: hosts, IPAddresses: addresses},
		"10.0.0.1":  {IPAddresses: addresses},
	} {
		if got := nameIn(c); got != want {
			t.Errorf("it's %q, not %q", got, want)
		}
	}
}
