// Package user describes the shared document mezzo/logins: the users of a cluster, with their groups and the hashes of their secrets.
//
// It imports only the standard library.
package user

import "crypto/rand"

// SecretPath is the leading master's endpoint where users change their own secret. The body of the POST is a SecretChange.
const SecretPath = "/auth/secret"

// SecretChange replaces the secret of the user who sends it.
type SecretChange struct {
	Hash Hash `json:"hash"`
}

// Logins is the content of the shared document mezzo/logins.
type Logins struct {
	Users map[string]User `json:"users"`
}

// User is somebody who signs in with a name and a secret.
type User struct {
	Hash   Hash     `json:"hash"`
	Groups []string `json:"groups,omitempty"`
}

// First returns the logins of a new cluster, which has one user. It also returns that user's secret.
func First(name string) (_ Logins, secret string) {
	secret, hash := NewSecret()
	return Logins{Users: map[string]User{name: {Hash: hash}}}, secret
}

// NewSecret returns a random secret, which is too long to guess, and its hash.
func NewSecret() (secret string, _ Hash) {
	secret = rand.Text()
	return secret, QuickHash(secret)
}
