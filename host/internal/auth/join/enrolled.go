package join

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

const (
	// enrolledUnit is the organizational unit (OU) that marks the certificates of enrolled agents.
	enrolledUnit = "enrolled"
	// renewalGrace is how long after expiry an enrolled agent can renew its certificate. Such an agent has no token to rejoin with.
	renewalGrace = 90 * 24 * time.Hour
	// joinAgain is the advice for an enrolled agent whose certificate is no longer usable.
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

// Follow makes the authority read tokens and revocations from a master's shared documents. Call it before using the authority.
func (a *Authority) Follow(documents *replica.Replica) {
	a.documents, a.tokens, a.revoked = documents, replica.Decode[Tokens](documents, TokensKey), replica.Decode[Revocations](documents, RevokedKey)
	a.rotations = replica.Decode[Rotation](documents, RotationKey)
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

// Enroll issues a DER certificate to an enrolling agent. The token argument is the token's ID, not its secret.
func (a *Authority) Enroll(csr *x509.CertificateRequest, token string) ([]byte, error) {
	return a.issue(csr, token, enrolledUnit)
}
