// Package peer connects masters with each other. Connections use mutual TLS, and begin with a greeting in which both ends say who
// they are. The package may import host/internal/master/registry, and nothing else of the host.
package peer

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// Key proves that a process is a master. A certificate from the cluster's CA can't prove that, because every agent has one.
type Key struct {
	tls     *tls.Config
	tickets [][]byte
	backups []cipher.AEAD
}

// ReadKey reads a file with a key on each line. This master uses the first one and accepts all of them.
func ReadKey(path string) (*Key, error) {
	secrets, err := listener.ReadSharedKeys(path)
	if err != nil {
		return nil, err
	}
	key, err := NewKey(secrets...)
	if err != nil {
		return nil, fmt.Errorf("read the masters' key in %s: %w", path, err)
	}
	return key, nil
}

// NewKey derives a TLS certificate from the first secret, and accepts those of all secrets.
func NewKey(secrets ...string) (*Key, error) {
	config, err := listener.SharedKeyTLS("mezzo raft v1", "a master", secrets)
	if err != nil {
		return nil, err
	}
	key := &Key{tls: config}
	for _, secret := range secrets {
		derived, err := hkdf.Key(sha256.New, []byte(secret), nil, "mezzo agent tickets v1", 32)
		if err != nil {
			return nil, fmt.Errorf("derive key: %w", err)
		}
		key.tickets = append(key.tickets, derived)
		backup, err := backupCipher(secret)
		if err != nil {
			return nil, err
		}
		key.backups = append(key.backups, backup)
	}
	return key, nil
}

// TicketSecrets returns the secrets with which all masters can resume an agent's TLS session. New tickets use the first one.
func (k *Key) TicketSecrets() [][]byte { return k.tickets }
