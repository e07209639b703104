package bootstrap

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// CAName begins the name of each CA that NewCA creates.
	CAName = "Mezzo cluster CA"
	// caYears is how long a cluster's CA is valid. Every login and agent depends on it, so it must outlast the cluster.
	caYears = 100
	// firstLifetime is the lifetime of a new cluster's first certificates. Renewed certificates get the master's configured lifetime.
	firstLifetime = 30 * 24 * time.Hour
	// firstToken is a placeholder token ID for the audit log. It's used for the first agent, which joins without a token.
	firstToken = "init"
	// clusterKeySize is the size of a cluster key, in bytes.
	clusterKeySize = 32
)

// Cluster is a cluster that Found has created.
type Cluster struct {
	// Fingerprint is the fingerprint of the cluster's CA.
	Fingerprint string
	// CA is a pending write that stores the CA's private key in the registry. The caller must commit it, because the key
	// exists nowhere else.
	CA document.Change
}

// Found sets up the first machine of a new cluster. It creates a CA, and certificates for the master and the agent. If m.KeyFile
// doesn't exist, it also creates the cluster key. Each call makes a new CA, so don't call Found again once the CA is in the registry.
func Found(m Machine) (Cluster, error) {
	if err := certificate.Machine(m.Hosts).Check(); err != nil {
		return Cluster{}, err
	}
	ca, cert, err := NewCA(time.Now(), "")
	if err != nil {
		return Cluster{}, fmt.Errorf("create the cluster's CA: %w", err)
	}
	if err := m.foundMaster(ca); err != nil {
		return Cluster{}, fmt.Errorf("create the master's certificate: %w", err)
	}
	if err := m.foundAgent(ca); err != nil {
		return Cluster{}, fmt.Errorf("create the agent's certificate: %w", err)
	}
	data, err := json.Marshal(ca) //nolint:gosec // the key is meant to be stored, in a private document
	return Cluster{Fingerprint: clusterca.Fingerprint(cert), CA: document.Change{Key: join.CAKey, Audience: document.Private, Data: data}}, err
}

// Refound is like Found, but for restoring a cluster. It uses the existing CA to create certificates for the machine's
// master and agent. The machine must already have the cluster key. Existing private keys are kept.
func Refound(m Machine, ca certificate.CA) error {
	if err := m.makeMasterFolders(); err != nil {
		return err
	}
	if _, err := ca.Renew(m.files(), m.Hosts, time.Now(), firstLifetime); err != nil {
		return fmt.Errorf("create the master's certificate: %w", err)
	}
	if err := m.foundAgent(ca); err != nil {
		return fmt.Errorf("create the agent's certificate: %w", err)
	}
	return nil
}

// NewClusterKey returns the content of a file with a new cluster key.
func NewClusterKey() []byte { return fmt.Appendf(nil, "%x\n", random(clusterKeySize)) }

// NewCA creates a CA for a cluster. It has no limit on the length of a chain, so that its clients accept its successors, too.
// lineage is empty for a cluster's first CA; see clusterca.Lineage.
func NewCA(now time.Time, lineage string) (ca certificate.CA, cert *x509.Certificate, err error) {
	key, err := newKey()
	if err != nil {
		return ca, nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("%s %x", CAName, random(4)), SerialNumber: lineage}, // browsers tell CAs apart by name
		IsCA:    true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: now.AddDate(-1, 0, 0), NotAfter: now.AddDate(caYears, 0, 0), // backdated, in case a fast clock is corrected later
	}
	if ca.Certificate, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key); err != nil {
		return ca, nil, err
	}
	if ca.Key, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return ca, nil, err
	}
	cert, err = x509.ParseCertificate(ca.Certificate)
	return ca, cert, err
}

func (m Machine) foundMaster(ca certificate.CA) error {
	if err := m.makeMasterFolders(); err != nil {
		return err
	}
	_, err := os.Lstat(m.KeyFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = certificate.Save(m.KeyFile, NewClusterKey())
	}
	if err != nil {
		return err
	}
	f := m.files()
	if err := errors.Join(os.RemoveAll(f.CA), os.RemoveAll(f.Cert)); err != nil { // an unfinished attempt may have left these files
		return err
	}
	_, err = ca.Renew(f, m.Hosts, time.Now(), firstLifetime)
	return err
}

func (m Machine) foundAgent(ca certificate.CA) error {
	authority, err := join.Open(join.Config{KeyFile: m.KeyFile, Lifetime: firstLifetime})
	if err != nil {
		return err
	}
	key, err := m.openAgentKey()
	if err != nil {
		return err
	}
	der, err := request(key)
	if err != nil {
		return err
	}
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return err
	}
	cert, err := authority.Enroll(csr, firstToken)
	if err != nil {
		return err
	}
	return m.saveAgent(key, cert, ca.Certificate)
}
