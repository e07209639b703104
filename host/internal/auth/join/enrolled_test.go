package join

import (
	"crypto/rand"
	"crypto/x509"
	"testing"
	"time"
)

// enrolledAgent returns an enrolled agent whose certificate expired the given time ago.
func (m *master) enrolledAgent(ago time.Duration) *Agent {
	a := m.agent(&Token{})
	a.Enrolled = true
	m.restart("a", Config{Lifetime: -ago})
	key := must(a.Store.load()).key
	csr := must(x509.ParseCertificateRequest(must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key))))
	must(a.Store.Save(key, must(m.Load().Enroll(csr, "0123456789ab")), m.Load().clusterCAs()))
	m.restart("a", Config{})
	return a
}

func TestEnrolledAgentReturnsAfterWeeks(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	a := m.enrolledAgent(renewalGrace - time.Hour)
	if err := a.Check(); err != nil {
		t.Error(err)
	}
	if cert := must(a.Obtain(t.Context())); !isEnrolled(cert) || time.Now().After(cert.NotAfter) {
		t.Errorf("got a certificate for %s until %s", cert.Subject, cert.NotAfter)
	}
	a = m.enrolledAgent(renewalGrace + time.Hour)
	refused(t, a, joinAgain)
	if a.Check() == nil {
		t.Error("a certificate that can't be renewed passes the check")
	}
}

func TestRevocationsOutlastTheGrace(t *testing.T) {
	t.Parallel()
	var r Revocations
	r.Add("dead", time.Now().Add(-renewalGrace-time.Hour))
	r.Add("renewable", time.Now().Add(-renewalGrace+time.Hour))
	r.Add("valid", time.Now().Add(time.Hour))
	if _, found := r.Agents["dead"]; found || len(r.Agents) != 2 {
		t.Errorf("got %v", r.Agents)
	}
}
