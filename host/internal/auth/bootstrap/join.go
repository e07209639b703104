package bootstrap

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
)

// Joined describes the cluster that a machine has joined, or would join.
type Joined struct {
	// Name is the name in the agent's certificate. It's empty after a dry run.
	Name string
	// Masters are the current addresses of the masters' HTTP APIs.
	Masters []string
	// CA has the cluster's CAs, in PEM.
	CA []byte
	// Network is the document that describes the cluster network, if the masters have one.
	Network []byte
}

// Try is a dry run of Join. It checks the masters, the clocks and the token, but writes nothing and doesn't count as a token use.
func Try(ctx context.Context, t *Token, m Machine) (Joined, error) {
	s, err := m.connect(ctx, t)
	if err != nil {
		return Joined{}, err
	}
	key, err := m.peekAgentKey()
	if err != nil {
		return Joined{}, err
	}
	app, err := m.application(t, key, key)
	if err != nil {
		return Joined{}, err
	}
	app.DryRun = true
	var e join.Enrollment
	if err := s.post(ctx, join.EnrollPath, app, &e); err != nil {
		return Joined{}, err
	}
	return joinedTo(e.Cluster, "")
}

// Join exchanges a token for an agent certificate. If the token is for a master, Join also stores the cluster key and the
// master's certificate. The token isn't stored. Joining again with the same folders doesn't count as another use of the token.
func Join(ctx context.Context, t *Token, m Machine) (Joined, error) {
	s, err := m.connect(ctx, t)
	if err != nil {
		return Joined{}, err
	}
	agentKey, masterKey, err := m.openKeys(t.Role)
	if err != nil {
		return Joined{}, err
	}
	app, err := m.application(t, agentKey, masterKey)
	if err != nil {
		return Joined{}, err
	}
	var e join.Enrollment
	if err := s.post(ctx, join.EnrollPath, app, &e); err != nil {
		return Joined{}, err
	}
	joined, err := joinedTo(e.Cluster, nameOf(agentKey))
	if err == nil && t.Role == join.MasterRole {
		err = m.saveMaster(e, joined.CA)
	}
	if err != nil {
		return Joined{}, err
	}
	return joined, m.saveAgent(agentKey, e.Certificate, e.CAs)
}

// connect checks that the machine can use the token, and finds the token's cluster.
func (m Machine) connect(ctx context.Context, t *Token) (*session, error) {
	if t.Role == join.MasterRole {
		if err := certificate.Machine(m.Hosts).Check(); err != nil {
			return nil, err
		}
	}
	if s := store(m.WorkDir); s.Exists() {
		cas, _ := tlsconfig.ReadCAs(s.CAFile) // if the CAs are unreadable, the old certificate is useless, so allow the join
		if len(cas) > 0 && !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return clusterca.Matches(ca, t.Fingerprint) }) {
			return nil, fmt.Errorf("this machine belongs to another cluster, as %s shows: run `mezzo cluster leave` first", s.File)
		}
	}
	return discover(ctx, t)
}

// openKeys loads the machine's private keys, or creates and saves them if they're missing. masterKey is nil for an agent.
func (m Machine) openKeys(role join.Role) (agentKey, masterKey *ecdsa.PrivateKey, err error) {
	if agentKey, err = m.openAgentKey(); err != nil || role != join.MasterRole {
		return agentKey, nil, err
	}
	if err := m.makeMasterFolders(); err != nil {
		return nil, nil, err
	}
	masterKey, err = certificate.OpenKey(m.files().Key)
	return agentKey, masterKey, err
}

func (m Machine) application(t *Token, agentKey, masterKey *ecdsa.PrivateKey) (app join.Application, err error) {
	app = join.Application{Token: t.ID, Secret: t.secret}
	if app.CSR, err = request(agentKey); err != nil || t.Role != join.MasterRole {
		return app, err
	}
	app.Hosts = m.Hosts
	app.MasterCSR, err = request(masterKey)
	return app, err
}

func joinedTo(c join.Cluster, name string) (Joined, error) {
	cas, err := x509.ParseCertificates(c.CAs)
	if err != nil {
		return Joined{}, fmt.Errorf("read the cluster's CA: %w", err)
	}
	return Joined{Name: name, Masters: c.Masters, CA: certificate.Bundle(cas...), Network: c.Network}, nil
}

// Leave revokes the certificate of the agent in a work_dir. It needs no login, because the request proves possession of
// the agent's key. It's idempotent, and leaves the files in place.
func Leave(ctx context.Context, workDir string, masters []string) error {
	files := store(workDir)
	pair, err := tls.LoadX509KeyPair(files.File, files.File)
	if err != nil {
		return fmt.Errorf("read the agent's certificate: %w", err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return errors.New("read the agent's certificate: it isn't from a token")
	}
	cas, err := tlsconfig.ReadCAs(files.CAFile)
	if err != nil {
		return fmt.Errorf("read the cluster's CA: %w", err)
	}
	csr, err := request(key)
	if err != nil {
		return err
	}
	err = newSession(masters, cas).post(ctx, join.LeavePath, join.Departure{Certificate: pair.Leaf.Raw, CSR: csr}, &struct{}{})
	if errors.As(err, &refusedError{}) {
		return nil // the cluster already rejects the certificate, for example because the cluster key has changed
	}
	return err
}
