package machine

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"io/fs"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
)

// followCA updates the record's fingerprint if the agent has learned that the cluster has another CA.
func (m *Machine) followCA(r *record) {
	cas, err := tlsconfig.ReadCAs(bootstrap.AgentCAFile(m.dataDir(agent)))
	isRecorded := func(ca *x509.Certificate) bool { return clusterca.Matches(ca, r.Fingerprint) }
	if err == nil && r.State != preparing && !slices.ContainsFunc(cas, isRecorded) {
		r.Fingerprint = clusterca.Fingerprint(cas[0])
	}
}

// RenewAgent gets a new certificate for the agent, and the cluster's current CAs. The agent uses them without a restart.
func (m *Machine) RenewAgent(ctx context.Context) (*x509.Certificate, error) {
	r, err := m.load()
	if r == nil {
		return nil, cmp.Or(err, fs.ErrNotExist)
	}
	enrolled := &config.Agent{TLS: config.JoinedTLS(m.dataDir(agent)), Enrolled: true}
	cert, err := transport.Joiner(enrolled, m.knownMasters(r)).Obtain(ctx)
	if err != nil {
		return nil, fmt.Errorf("renew the agent's certificate: %w", err)
	}
	m.followCA(r)
	return cert, m.advance(r, r.State)
}

// CA checks that the backup is whole and opens with the key. It returns the CA in the backup, and the version of its document.
func (s Source) CA() (ca certificate.CA, version uint64, _ error) {
	o, err := s.open()
	if err != nil {
		return ca, 0, err
	}
	return o.ca, o.State.Documents.All[join.CAKey.String()].Version, nil
}
