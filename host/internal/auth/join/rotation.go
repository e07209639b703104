package join

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca/succession"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// RotationKey names the document that holds the Rotation.
var RotationKey = document.Key{Owner: document.Host, Name: "rotation"}

// Rotation is what the masters need to know about the last `mezzo cluster rotate`.
type Rotation struct {
	// Pending is set until the old keys are gone. Meanwhile, no machine can join, and only Agents can renew their certificates.
	// Otherwise, whoever has the old key could forge a certificate, and trade it for one that lasts.
	Pending bool `json:"pending,omitempty"`
	// Agents are names of certificates. After the rotation, they're those of the machines that were off.
	Agents []string `json:"agents,omitempty"`
	// AgentCAs are the CAs of earlier keys, in DER. Agents can trade certificates from them until the time Until.
	AgentCAs []byte    `json:"agent_cas,omitempty"`
	Until    time.Time `json:"until,omitzero"`
}

var errRotating = errors.New("the cluster is changing its keys: finish `mezzo cluster rotate`, and then create a new token")

func (a *Authority) rotation() (r Rotation) {
	if a.rotations != nil {
		r, _ = a.rotations.Get() // a damaged document must not lock out all agents
	}
	return r
}

// awaits reports whether an agent that has missed the rotation may trade its certificate. The name is a hash of the agent's own
// key, so the old cluster key isn't enough to pass as that agent.
func (r Rotation) awaits(cert *x509.Certificate, name string) bool {
	if cert.Subject.CommonName != name || !slices.Contains(r.Agents, name) || time.Now().After(r.Until) {
		return false
	}
	cas, _ := x509.ParseCertificates(r.AgentCAs) // on error, no CA matches
	return signedBy(cert, cas)
}

func signedBy(cert *x509.Certificate, cas []*x509.Certificate) bool {
	return slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
}

// trustOrFollow returns TLS settings that accept a host's certificate from one of the CAs, or from a successor of theirs.
func trustOrFollow(cas *x509.CertPool, host string) *tls.Config {
	verify := func(s tls.ConnectionState) error {
		options := x509.VerifyOptions{DNSName: host, Roots: cas, Intermediates: certificate.SignedBy(s.PeerCertificates[1:]).CAs()}
		if next := succession.Follow(cas, s.PeerCertificates); next != nil {
			options.Roots = cas.Clone()
			options.Roots.AddCert(next)
		}
		_, err := s.PeerCertificates[0].Verify(options)
		return err
	}
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: verify, MinVersion: tls.VersionTLS12} //nolint:gosec // verify does it
}
