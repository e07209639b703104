// Package succession finds the CA that has replaced a known one. It imports only the standard library.
package succession

import (
	"bytes"
	"crypto/x509"
	"slices"
)

// Follow returns the CA at the end of a master's chain if a trusted CA has handed over to it, directly or through others.
// Otherwise, it returns nil. Each handover is a link in the chain: a CA's name and key, signed by the CA before it.
//
// TLS alone can't follow those links from a CA of release 0.3.0, which allows no CAs below it.
func Follow(trusted *x509.CertPool, chain []*x509.Certificate) *x509.Certificate {
	if trusted == nil || len(chain) < 3 {
		return nil
	}
	ca := chain[len(chain)-1]
	options := x509.VerifyOptions{Roots: trusted, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	var newest *x509.Certificate
	for _, link := range slices.Backward(chain[1 : len(chain)-1]) {
		if _, err := link.Verify(options); err == nil && link.IsCA {
			newest, options.Roots = link, x509.NewCertPool()
			options.Roots.AddCert(link)
		}
	}
	if newest == nil || !bytes.Equal(newest.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo) || ca.CheckSignatureFrom(ca) != nil {
		return nil
	}
	return ca
}
