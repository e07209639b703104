package bootstrap

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/localca"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// The files in a master's TLSDir.
const (
	CertFile = localca.CertFile
	KeyFile  = localca.KeyFile
	CAFile   = localca.CAFile
)

// Machine says where a machine keeps its keys and certificates. A machine with only an agent needs only WorkDir.
type Machine struct {
	// WorkDir is the agent's work_dir.
	WorkDir string
	// TLSDir is the folder for the master's CertFile, KeyFile and CAFile. The master must be able to write to it.
	TLSDir string
	// KeyFile is the file for the cluster key.
	KeyFile string
	// Hosts are the addresses and names that the master's certificate is for.
	Hosts []string
}

// AgentCAFile returns the path of an enrolled agent's copy of the cluster's CA.
func AgentCAFile(workDir string) string { return store(workDir).CAFile }

// HasCertificate reports whether the agent in a work_dir is enrolled.
func HasCertificate(workDir string) bool { return store(workDir).Exists() }

func nameOf(key *ecdsa.PrivateKey) string {
	der, _ := x509.MarshalPKIXPublicKey(key.Public()) // every ECDSA key can be encoded
	sum := sha256.Sum256(der)
	return fmt.Sprintf("agent-%x", sum[:16])
}

func store(workDir string) join.Store { return tlsconfig.JoinStore(config.JoinedTLS(workDir)) }

// pendingKey returns the file that holds the agent's key until the agent has a certificate.
func (m Machine) pendingKey() string { return filepath.Join(m.WorkDir, "joined.key") }

func (m Machine) files() certificate.Files {
	return certificate.Files{Cert: filepath.Join(m.TLSDir, CertFile), Key: filepath.Join(m.TLSDir, KeyFile), CA: filepath.Join(m.TLSDir, CAFile)}
}

func (m Machine) readAgentKey() (*ecdsa.PrivateKey, error) {
	if s := store(m.WorkDir); s.Exists() {
		return certificate.ReadKey(s.File)
	}
	return certificate.ReadKey(m.pendingKey())
}

// openAgentKey returns the agent's key, and stores a new one if there is none.
func (m Machine) openAgentKey() (*ecdsa.PrivateKey, error) {
	if err := ownfolder.Make("work_dir", m.WorkDir, 0o755); err != nil {
		return nil, err
	}
	if key, err := m.readAgentKey(); !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	return certificate.OpenKey(m.pendingKey())
}

// peekAgentKey is like openAgentKey, but stores nothing.
func (m Machine) peekAgentKey() (*ecdsa.PrivateKey, error) {
	if key, err := m.readAgentKey(); !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	return newKey()
}

func newKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// makeMasterFolders creates the folders for a master's secrets, and checks that no other user can change them.
func (m Machine) makeMasterFolders() error {
	for _, parent := range []string{filepath.Dir(m.TLSDir), filepath.Dir(m.KeyFile)} { // 0755, so plugins and tasks can reach subfolders
		if err := ownfolder.Make("the master's folder", parent, 0o755); err != nil {
			return err
		}
	}
	return ownfolder.Make("the folder for certificates", m.TLSDir, 0o700)
}

// saveAgent stores the agent's certificate and the cluster's CAs, which are in DER.
func (m Machine) saveAgent(key *ecdsa.PrivateKey, cert, cas []byte) error {
	if _, err := store(m.WorkDir).Save(key, cert, cas); err != nil {
		return err
	}
	return os.RemoveAll(m.pendingKey())
}

// saveMaster stores a master's files. A cluster key file can hold several keys during a rotation. saveMaster refuses to
// replace an existing key file unless the old and new files have at least one key in common.
func (m Machine) saveMaster(e join.Enrollment, cas []byte) error {
	old, err := os.ReadFile(m.KeyFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	had, keys := strings.Fields(string(old)), strings.Fields(string(e.ClusterKey))
	if len(had) > 0 && !slices.ContainsFunc(had, func(key string) bool { return slices.Contains(keys, key) }) {
		return fmt.Errorf("%s has the key of another cluster: move it away, and join again with the same token", m.KeyFile)
	}
	f := m.files()
	return errors.Join(certificate.Save(m.KeyFile, e.ClusterKey), certificate.Save(f.CA, cas), certificate.Save(f.Cert, e.MasterChain))
}

// request returns a certificate request for a key, in DER.
func request(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return der, nil
}
