package user

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
)

const (
	// slowIterations is what OWASP recommends for PBKDF2 with SHA-256. Hashing then takes about 0.1 seconds.
	slowIterations = 600_000
	saltSize       = 16
)

// Hash is a secret's stored form: the result of PBKDF2 with SHA-256. A random secret needs only one iteration.
type Hash struct {
	Iterations int    `json:"iterations"`
	Salt       []byte `json:"salt"`
	Sum        []byte `json:"sum"`
}

// SlowHash hashes a secret that a person has chosen. Such secrets can be guessed, so each guess has to be expensive.
func SlowHash(secret string) Hash { return newHash(secret, slowIterations) }

// QuickHash returns a hash that is fast to check, and so fast to brute-force. Store it only if the secret is random.
func QuickHash(secret string) Hash { return newHash(secret, 1) }

func newHash(secret string, iterations int) Hash {
	h := Hash{Iterations: iterations, Salt: make([]byte, saltSize)}
	_, _ = rand.Read(h.Salt) // it never fails
	h.Sum = h.sum(secret)
	return h
}

func (h Hash) sum(secret string) []byte {
	sum, _ := pbkdf2.Key(sha256.New, secret, h.Salt, h.Iterations, sha256.Size) // can't fail: the salt and key sizes are valid
	return sum
}

// Validate returns an error if the hash is incomplete, or would take too long to check.
func (h Hash) Validate() error {
	if h.Iterations < 1 || h.Iterations > slowIterations || len(h.Salt) != saltSize || len(h.Sum) != sha256.Size {
		return errors.New("the secret's hash is invalid")
	}
	return nil
}

// Slow reports whether Matches takes noticeable time.
func (h Hash) Slow() bool { return h.Iterations > 1 }

// Matches reports whether a secret matches the hash.
func (h Hash) Matches(secret string) bool {
	return h.Validate() == nil && subtle.ConstantTimeCompare(h.sum(secret), h.Sum) == 1
}
