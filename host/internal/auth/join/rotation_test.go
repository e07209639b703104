package join

import (
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// rotate restarts the master with some keys, and with a Rotation in its documents.
func (m *master) rotate(letters string, r Rotation) {
	m.restart(letters, Config{})
	documents := must(replica.Open(m.t.TempDir()))
	stored := document.Document{Key: RotationKey, Version: 1, Audience: document.Masters, Data: must(json.Marshal(r))}
	if err := documents.Apply(document.Update{Put: []document.Document{stored}}); err != nil {
		m.t.Fatal(err)
	}
	m.Load().Follow(documents)
}

func nameOf(a *Agent) string { return must(a.Store.load()).cert.Subject.CommonName }

// The old key can sign a certificate for any key. So only the agents that the cluster knew may trade theirs.
func TestOnlyKnownAgentsGetThroughARotation(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	known, off, forged := m.enrolledAgent(-time.Hour), m.enrolledAgent(-time.Hour), m.enrolledAgent(-time.Hour)
	joining := m.agent(m.token(time.Hour))
	r := Rotation{Pending: true, Agents: []string{nameOf(known), nameOf(off)}, AgentCAs: m.Load().CAs()[0].Raw}
	m.rotate("ba", r)
	must(known.Obtain(t.Context()))
	for _, a := range []*Agent{forged, joining} {
		if _, err := a.Obtain(t.Context()); !errors.As(err, &temporaryError{}) {
			t.Errorf("got %v for an unknown agent during the rotation", err)
		}
	}

	r.Pending, r.Until = false, time.Now().Add(-time.Minute)
	m.rotate("b", r)
	refused(t, off, joinAgain)
	r.Until = time.Now().Add(time.Hour)
	m.rotate("b", r)
	refused(t, forged, joinAgain)
	refused(t, joining, "its key was removed")
	if cert := must(off.Obtain(t.Context())); !isEnrolled(cert) || !signedBy(cert, m.Load().CAs()) {
		t.Errorf("got a certificate for %s from %s", cert.Subject, cert.Issuer)
	}
}

func TestRefusedAgentRenewsEarly(t *testing.T) {
	t.Parallel()
	for refused, want := range map[bool]time.Duration{false: renewal, true: refusalCheck} {
		synctest.Test(t, func(t *testing.T) {
			a, began := &Agent{Refused: func() bool { return refused }}, time.Now()
			if err := a.awaitRenewal(t.Context(), renewal); err != nil || time.Since(began) != want {
				t.Errorf("with refused = %t, it has waited for %s, want %s (%v)", refused, time.Since(began), want, err)
			}
		})
	}
}
