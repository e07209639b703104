package peer

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
)

// backupCipher returns the cipher that encrypts private documents in backups. Its key is derived from secret, a line of the key file.
func backupCipher(secret string) (cipher.AEAD, error) {
	derived, err := hkdf.Key(sha256.New, []byte(secret), nil, "mezzo backup v1", 32)
	if err != nil {
		return nil, fmt.Errorf("derive key: %w", err)
	}
	block, err := aes.NewCipher(derived)
	if err != nil {
		return nil, fmt.Errorf("derive key: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Seal encrypts data for a backup, using the first secret in the key file.
func (k *Key) Seal(data []byte) []byte { return k.backups[0].Seal(nil, nil, data, nil) }

// Unseal decrypts the output of Seal. It tries each of the secrets.
func (k *Key) Unseal(sealed []byte) ([]byte, error) {
	for _, c := range k.backups {
		if data, err := c.Open(nil, nil, sealed, nil); err == nil {
			return data, nil
		}
	}
	return nil, errors.New("none of the keys in raft_key_file fits")
}
