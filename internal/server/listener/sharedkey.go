package listener

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// minKey is the least number of characters in a secret.
const minKey = 32

// ReadSharedKeys returns the secrets in a file, one on each line. It refuses a file that is open to all users.
func ReadSharedKeys(path string) ([]string, error) {
	if err := ownfolder.CheckSecret("raft_key_file", path); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(path) // not textfile: a byte order mark is part of the key that encrypted existing backups
	if err != nil {
		return nil, fmt.Errorf("read raft_key_file: %w", err)
	}
	return strings.Fields(string(data)), nil
}

// SharedKeyTLS returns the settings for both ends. It derives a certificate from the first secret, and accepts those of all secrets, if they
// were derived for the same purpose. Errors name the peer that was expected.
func SharedKeyTLS(purpose, peer string, secrets []string) (*tls.Config, error) {
	if len(secrets) == 0 || slices.ContainsFunc(secrets, func(s string) bool { return len(s) < minKey }) {
		return nil, fmt.Errorf("a key needs at least %d random characters; create one with `openssl rand -hex 32`", minKey)
	}
	var keys []ed25519.PrivateKey
	for _, secret := range secrets {
		seed, err := hkdf.Key(sha256.New, []byte(secret), nil, purpose, ed25519.SeedSize)
		if err != nil {
			return nil, fmt.Errorf("derive key: %w", err)
		}
		keys = append(keys, ed25519.NewKeyFromSeed(seed))
	}
	template := &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, template, template, keys[0].Public(), keys[0])
	if err != nil {
		return nil, fmt.Errorf("create certificate: %w", err)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: keys[0]}},
		MinVersion:   tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		VerifyPeerCertificate: SmallChain,
		InsecureSkipVerify:    true, //nolint:gosec // VerifyConnection checks the public key instead of a name and a CA
		VerifyConnection: func(c tls.ConnectionState) error {
			shown, _ := c.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
			if !slices.ContainsFunc(keys, func(k ed25519.PrivateKey) bool { return shown.Equal(k.Public()) }) {
				return errors.New("the other end has a different raft_key_file, or isn't the Raft port of " + peer)
			}
			return nil
		},
	}, nil
}
