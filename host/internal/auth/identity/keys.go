// Package identity signs the tokens that tasks use to prove who they are. It also manages the signing keys, and publishes
// them like an OpenID Connect issuer. It runs outside the master's state machine, and reads the master's published state.
//
// It may import host/internal/auth, the master, the link and the packages of host/internal/api.
package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// DocumentKey names the private document with the keys.
var DocumentKey = document.Key{Owner: document.Host, Name: "identity"}

// algorithm is ES256 because Vault, AWS and Google Cloud all accept it, and it signs much faster than RSA.
const algorithm = jose.ES256

// clockSkew is the tolerated clock difference between the masters and the services that check tokens.
const clockSkew = time.Minute

// KeyState says what a key is used for. Keys are published in all states.
type KeyState string

// The states of a key, in lifecycle order.
const (
	// Next signs nothing yet. It's published early, so that services have the key before they see a token that it signed.
	Next KeyState = "next"
	// Current signs all new tokens.
	Current KeyState = "current"
	// Retired no longer signs, but its tokens may still be valid.
	Retired KeyState = "retired"
)

// keyring is the content of the DocumentKey document. A stored keyring always has one Current key and one Next key.
type keyring struct {
	// Issuer is the default for the "iss" claim. It never changes.
	Issuer string `json:"issuer"`
	Keys   []key  `json:"keys"`
}

type key struct {
	Private jose.JSONWebKey `json:"private"`
	State   KeyState        `json:"state"`
	// Since is when the key got its state.
	Since time.Time `json:"since"`
	// TokenLifetime is the longest lifetime of this key's tokens. It's stored because the setting may be lowered later.
	TokenLifetime time.Duration `json:"token_lifetime,omitempty"`
}

func newKey(now time.Time) key {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // never fails
	k := key{Private: jose.JSONWebKey{Key: private, Algorithm: string(algorithm), Use: "sig"}, State: Next, Since: now}
	thumbprint, _ := k.Private.Thumbprint(crypto.SHA256) // can't fail for an ECDSA key
	k.Private.KeyID = hex.EncodeToString(thumbprint[:8])
	return k
}

// expires returns when a Retired key's last token expires, with a margin for clock skew.
func (k key) expires() time.Time {
	return k.Since.Add(k.TokenLifetime + min(clockSkew, k.TokenLifetime))
}

func (r *keyring) find(state KeyState) *key {
	if i := slices.IndexFunc(r.Keys, func(k key) bool { return k.State == state }); i >= 0 {
		return &r.Keys[i]
	}
	return nil
}

func (r *keyring) retire(now time.Time) {
	if current := r.find(Current); current != nil {
		current.State, current.Since = Retired, now
	}
}

// drop removes keys, so that their tokens are no longer accepted.
func (r *keyring) drop(ids []string) error {
	for _, id := range ids {
		if !slices.ContainsFunc(r.Keys, func(k key) bool { return k.Private.KeyID == id }) {
			return fmt.Errorf("there is no key %.64q; see `mezzo identity keys`", id)
		}
	}
	r.Keys = slices.DeleteFunc(r.Keys, func(k key) bool { return slices.Contains(ids, k.Private.KeyID) })
	return nil
}

// maintain rotates the keys if that's due, removes keys whose tokens have expired, and adds missing keys.
func (r *keyring) maintain(s Settings, now time.Time) {
	// Rotate by the Next key's age, not the Current key's. That way, if a Next key is dropped, its replacement is still
	// published for a whole lifetime before it signs.
	if next := r.find(Next); next != nil && now.Sub(next.Since) >= s.KeyLifetime {
		r.retire(now)
	}
	r.Keys = slices.DeleteFunc(r.Keys, func(k key) bool { return k.State == Retired && now.After(k.expires()) })
	if r.find(Current) == nil {
		r.ensureNext(now)
		next := r.find(Next)
		next.State, next.Since = Current, now
	}
	r.ensureNext(now)
	current := r.find(Current)
	current.TokenLifetime = max(current.TokenLifetime, s.TokenLifetime)
}

func (r *keyring) ensureNext(now time.Time) {
	if r.find(Next) == nil {
		r.Keys = append(r.Keys, newKey(now))
	}
}
