package join

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"fmt"
	"math/big"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

const (
	minKey = 32
	// clockSkew is how far certificates are backdated, so that masters with slow clocks accept them.
	clockSkew = time.Hour
)

// Config configures an Authority.
type Config struct {
	// KeyFile has the join keys, one per line. The first key is used for signing, and all of them for verifying.
	KeyFile string
	// ClusterCAs are the CAs that agents use to verify masters.
	ClusterCAs []*x509.Certificate
	// ReadCAs optionally overrides ClusterCAs. Set ReadCAs if the master writes its own CA file, because that file can change.
	ReadCAs func() []*x509.Certificate
	// Lifetime is how long a certificate is valid.
	Lifetime time.Duration
	// RevokedTokens are the IDs of tokens that no agent can join with.
	RevokedTokens []string
	// RevokedAgents lists agent names and token IDs. A token ID revokes all agents that joined with that token.
	RevokedAgents []string
}

// Authority issues tokens and certificates. It is safe for concurrent use.
type Authority struct {
	conf Config
	keys []key

	// These fields are nil until Follow is called.
	documents *replica.Replica
	tokens    *replica.Decoded[Tokens]
	revoked   *replica.Decoded[Revocations]
	rotations *replica.Decoded[Rotation]
}

// key holds what is derived from one join key: a key for signing tokens, and a CA for signing agents' certificates.
type key struct {
	tokens []byte
	signer ed25519.PrivateKey
	ca     *x509.Certificate
}

// Open reads the join keys.
func Open(c Config) (*Authority, error) {
	data, err := os.ReadFile(c.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("read join_key_file: %w", err)
	}
	if err := ownfolder.CheckSecret("join_key_file", c.KeyFile); err != nil {
		return nil, err
	}
	secrets := strings.Fields(string(data))
	if len(secrets) == 0 || slices.ContainsFunc(secrets, func(s string) bool { return len(s) < minKey }) {
		return nil, fmt.Errorf("join_key_file %s needs keys of at least %d characters, one on each line: create one with `openssl rand -hex 32`", c.KeyFile, minKey)
	}
	a := &Authority{conf: c}
	for _, secret := range secrets {
		k, err := derive(secret)
		if err != nil {
			return nil, fmt.Errorf("derive a CA from join_key_file: %w", err)
		}
		a.keys = append(a.keys, k)
	}
	return a, nil
}

// derive derives the token key and the CA from a join key. Ed25519 signatures are deterministic, so all masters get an
// identical CA certificate. That matters because a TLS session can only be resumed with a master that has the same CAs.
func derive(secret string) (key, error) {
	seed, err := hkdf.Key(sha256.New, []byte(secret), nil, "mezzo join v1", 2*ed25519.SeedSize)
	if err != nil {
		return key{}, err
	}
	k := key{tokens: seed[:ed25519.SeedSize], signer: ed25519.NewKeyFromSeed(seed[ed25519.SeedSize:])}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("Mezzo join CA %.4x", k.signer.Public())}, SerialNumber: big.NewInt(1),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.signer.Public(), k.signer)
	if err == nil {
		k.ca, err = x509.ParseCertificate(der)
	}
	return k, err
}

// CAs returns the CAs that sign the certificates of joined agents. Only the listener for agents may trust these CAs.
func (a *Authority) CAs() (cas []*x509.Certificate) {
	for _, k := range a.keys {
		cas = append(cas, k.ca)
	}
	return cas
}

// NewToken returns a token that expires at the given time.
func (a *Authority) NewToken(expires time.Time) (*Token, error) {
	id := make([]byte, 6)
	_, _ = rand.Read(id) // never fails
	cas := base64.RawURLEncoding.EncodeToString(a.clusterCAs())
	text := sign(a.keys[0].tokens, fmt.Sprintf("mezzo1.%x.%d.%s", id, expires.Unix(), cas))
	if len(text) > maxToken {
		return nil, fmt.Errorf("ca_file is too large for a token of %d bytes: list only the cluster's CAs in it", maxToken)
	}
	return parseToken(text)
}

func (a *Authority) clusterCAs() (der []byte) {
	cas := a.conf.ClusterCAs
	if a.conf.ReadCAs != nil {
		cas = a.conf.ReadCAs()
	}
	for _, ca := range cas {
		der = append(der, ca.Raw...)
	}
	return der
}

// CheckRevoked returns an error if the certificate belongs to a revoked agent.
func (a *Authority) CheckRevoked(cert *x509.Certificate) error {
	return a.checkAgent(cert.Subject.CommonName, cert.Subject.SerialNumber)
}

func (a *Authority) checkAgent(name, token string) error {
	if slices.Contains(a.conf.RevokedAgents, name) || slices.Contains(a.conf.RevokedAgents, token) {
		return fmt.Errorf("%s, with join token %s, has been revoked by revoked_agents", name, token)
	}
	if a.Revoked(name) {
		return fmt.Errorf("%s has left the cluster, or has been revoked", name)
	}
	return nil
}

func nameFor(csr *x509.CertificateRequest) string {
	sum := sha256.Sum256(csr.RawSubjectPublicKeyInfo)
	return fmt.Sprintf("agent-%x", sum[:16])
}

// issue signs a certificate for the public key in csr, and ignores the rest of csr. The token argument is the ID of the
// token that the agent joined with. That ID is stored as the subject's serial number.
func (a *Authority) issue(csr *x509.CertificateRequest, token string, units ...string) ([]byte, error) {
	name, now := nameFor(csr), time.Now()
	return x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: pkix.Name{CommonName: name, SerialNumber: token, OrganizationalUnit: units}, DNSNames: []string{name},
		NotBefore: now.Add(-clockSkew), NotAfter: now.Add(a.conf.Lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, a.keys[0].ca, csr.PublicKey, a.keys[0].signer)
}
