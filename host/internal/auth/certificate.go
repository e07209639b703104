package auth

import (
	"context"
	"crypto/x509"
	"errors"
	"math/big"
	"net/http"
	"slices"
)

// Certificates authenticates clients by their TLS certificates. The principal is the common name, or else the first URI,
// e-mail address or host name. The organizations are its groups.
type Certificates struct {
	// CAs returns those that sign the certificates of clients. The listener must verify certificates with them. It may trust others, too, such as
	// the CA of agents.
	CAs func() []*x509.Certificate
	// Revoked lists the serial numbers of the certificates to refuse. Denying one in a policy isn't enough: its holder would still
	// share the principal's limits.
	Revoked []*big.Int
}

// Authenticate implements Authenticator.
func (c Certificates) Authenticate(r *http.Request) (Principal, error) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return Anonymous, ErrNoCredentials
	}
	for _, chain := range r.TLS.VerifiedChains {
		untrusted := func(context.Context) bool { return !slices.ContainsFunc(c.CAs(), chain[len(chain)-1].Equal) }
		if untrusted(r.Context()) {
			continue
		}
		if slices.ContainsFunc(c.Revoked, func(serial *big.Int) bool { return serial.Cmp(chain[0].SerialNumber) == 0 }) {
			return Anonymous, errors.New("the certificate has been revoked")
		}
		who := holder(chain)
		who.Revoked = untrusted
		return who, nil
	}
	return Anonymous, errors.New("the certificate isn't from a CA for clients")
}

// Challenge returns "": HTTP can't ask for a certificate.
func (Certificates) Challenge(string) string { return "" }

func holder(chain []*x509.Certificate) Principal {
	leaf := chain[0]
	first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	who := Principal{
		Name: leaf.Subject.CommonName, Groups: leaf.Subject.Organization, Expires: first.NotAfter,
		Claims: map[string]string{"iss": leaf.Issuer.String(), "sub": leaf.Subject.String(), "serial": leaf.SerialNumber.Text(16)},
	}
	switch {
	case who.Name != "":
	case len(leaf.URIs) > 0:
		who.Name = leaf.URIs[0].String()
	case len(leaf.EmailAddresses) > 0:
		who.Name = leaf.EmailAddresses[0]
	case len(leaf.DNSNames) > 0:
		who.Name = leaf.DNSNames[0]
	}
	return who
}
