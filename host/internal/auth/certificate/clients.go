package certificate

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// longestChain is how many certificates a client can present, including its own.
const longestChain = 8

// Clients verifies the certificates of TLS clients. It checks signatures only with keys that a CA vouches for. Package tls, in contrast,
// tries up to 100 signatures with keys that the client chooses, which can take half a second.
type Clients struct {
	cas   []*x509.Certificate
	roots *x509.CertPool
}

// SignedBy returns a verifier that accepts certificates from any of the CAs.
func SignedBy(cas []*x509.Certificate) *Clients {
	c := &Clients{cas: cas, roots: x509.NewCertPool()}
	for _, ca := range cas {
		c.roots.AddCert(ca)
	}
	return c
}

// CAs returns the CAs as a pool, which the caller must not change.
func (c *Clients) CAs() *x509.CertPool { return c.roots }

// Verify returns the chains that lead from the client's first certificate to a CA. Its errors are of type
// *tls.CertificateVerificationError.
func (c *Clients) Verify(shown []*x509.Certificate) (chains [][]*x509.Certificate, err error) {
	switch {
	case len(shown) == 0:
		err = errors.New("the client has shown no certificate")
	case len(shown) > longestChain:
		err = fmt.Errorf("the client has shown %d certificates, and the limit is %d", len(shown), longestChain)
	default:
		chains, err = shown[0].Verify(x509.VerifyOptions{
			Roots: c.roots, Intermediates: c.vouchedFor(shown[1:]), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		})
	}
	if err != nil {
		return nil, &tls.CertificateVerificationError{UnverifiedCertificates: shown, Err: err}
	}
	return chains, nil
}

// vouchedFor returns the intermediate certificates that a CA has signed, directly or through others. They can be in any order.
func (c *Clients) vouchedFor(intermediates []*x509.Certificate) *x509.CertPool {
	pool, signers, rest := x509.NewCertPool(), slices.Clone(c.cas), slices.Clone(intermediates)
	for i := 0; i < len(signers); i++ {
		rest = slices.DeleteFunc(rest, func(cert *x509.Certificate) bool {
			if slices.ContainsFunc(signers, cert.Equal) {
				return true
			}
			if !bytes.Equal(cert.RawIssuer, signers[i].RawSubject) || cert.CheckSignatureFrom(signers[i]) != nil {
				return false
			}
			signers = append(signers, cert)
			pool.AddCert(cert)
			return true
		})
	}
	return pool
}

// StillValid reports whether certificates that passed Verify earlier would pass it now. It checks only that neither they nor any of the
// CAs have expired, so it can return false for certificates that would pass.
func (c *Clients) StillValid(shown []*x509.Certificate) bool {
	now := time.Now()
	expired := func(cert *x509.Certificate) bool { return now.After(cert.NotAfter) }
	return !slices.ContainsFunc(shown, expired) && !slices.ContainsFunc(c.cas, expired)
}
