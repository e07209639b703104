package join

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

const (
	// enrolledUnit marks the certificates of enrolled agents, as their organizational unit.
	enrolledUnit = "enrolled"
	// renewalGrace is how long after expiry an enrolled agent can still renew its certificate. Such an agent has no token to fall back on.
	renewalGrace = 90 * 24 * time.Hour
	// joinAgain is the remedy for an enrolled agent whose certificate is of no use anymore.
	joinAgain = "on that machine, run `mezzo cluster leave`, and then `mezzo cluster join` with a new token"
)

func isEnrolled(cert *x509.Certificate) bool {
	return slices.Contains(cert.Subject.OrganizationalUnit, enrolledUnit)
}

// renewableUntil returns the last moment at which an agent can trade a certificate for a new one.
func renewableUntil(cert *x509.Certificate) time.Time {
	if isEnrolled(cert) {
		return cert.NotAfter.Add(renewalGrace)
	}
	return cert.NotAfter
}

// Follow gives the authority a master's documents, with the tokens and the revocations. Call it before the authority is used.
func (a *Authority) Follow(documents *replica.Replica) {
	a.documents, a.tokens, a.revoked = documents, replica.Decode[Tokens](documents, TokensKey), replica.Decode[Revocations](documents, RevokedKey)
}

// Revoked reports whether the named agent is in the shared revocation list.
func (a *Authority) Revoked(name string) bool {
	if a.revoked == nil {
		return false
	}
	all, _ := a.revoked.Get() // a damaged document must not lock out all agents
	_, found := all.Agents[name]
	return found
}

// Enroll returns the certificate of an enrolled agent, in DER. token is the ID of the agent's token.
func (a *Authority) Enroll(csr *x509.CertificateRequest, token string) ([]byte, error) {
	return a.issue(csr, token, enrolledUnit)
}
