package join

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// The keys of the shared documents that enrollment uses.
var (
	// CAKey names the private document that holds the cluster's CA, as a certificate.CA.
	CAKey = document.Key{Owner: document.Host, Name: "ca"}
	// TokensKey names the document that holds the Tokens. It's never sent to agents.
	TokensKey = document.Key{Owner: document.Host, Name: "tokens"}
	// RevokedKey names the document that holds the Revocations. It's never sent to agents.
	RevokedKey = document.Key{Owner: document.Host, Name: "revoked"}
)

// Role says whether a token adds an agent or a master.
type Role string

const (
	// AgentRole marks a token that can be exchanged for an agent certificate.
	AgentRole Role = "agent"
	// MasterRole marks a token that can be exchanged for an agent certificate, a master certificate and the cluster key.
	MasterRole Role = "master"
)

// Unlimited is the value of Grant.Uses that lets any number of machines use a token.
const Unlimited = 0

// Tokens has the tokens from `mezzo cluster token`.
type Tokens struct {
	ByID map[string]Grant `json:"tokens"`
}

// Grant is the masters' record of a token.
type Grant struct {
	Role Role `json:"role"`
	// Hash is the SHA-256 of the secret. The secret is random, so it needs no slow hash.
	Hash    []byte    `json:"hash"`
	Expires time.Time `json:"expires"`
	Uses    int       `json:"uses"`
	// UsedBy lists the agents that have used the token. It's empty for an Unlimited token.
	UsedBy  []string `json:"used_by,omitempty"`
	Revoked bool     `json:"revoked,omitempty"`
}

// refusal is a permanent error, so the request isn't worth retrying.
type refusal struct{ error }

const anotherToken = "create another with `mezzo cluster token`"

// find looks up a token's Grant by ID, and checks the secret.
func (t Tokens) find(id string, secret []byte) (Grant, error) {
	g, hash := t.ByID[id], sha256.Sum256(secret)
	if subtle.ConstantTimeCompare(g.Hash, hash[:]) != 1 {
		return Grant{}, refusal{errors.New("the cluster doesn't know this token; it's wrong, or it expired long ago: " + anotherToken)}
	}
	return g, nil
}

// admits returns an error unless the named agent can use the token now.
func (g Grant) admits(id, name string) error {
	switch {
	case g.Revoked:
		return refusal{fmt.Errorf("token %s has been revoked: %s", id, anotherToken)}
	case time.Now().After(g.Expires):
		return refusal{fmt.Errorf("token %s expired at %s: %s", id, g.Expires.Format(time.RFC3339), anotherToken)}
	case g.counts(name) && len(g.UsedBy) >= g.Uses:
		return refusal{fmt.Errorf("token %s is used up (uses: %d): %s", id, g.Uses, anotherToken)}
	}
	return nil
}

// counts reports whether a join by the named agent would count as another use of the token.
func (g Grant) counts(name string) bool {
	return g.Uses != Unlimited && !slices.Contains(g.UsedBy, name)
}

// Revocations has the agents whose certificates no master accepts.
type Revocations struct {
	// Agents maps each revoked name to the time when its certificates can no longer be renewed. After that, the name can be forgotten.
	Agents map[string]time.Time `json:"agents"`
}

// Add revokes a name whose last certificate expires at the given time. It also prunes entries that are no longer needed.
func (r *Revocations) Add(name string, expires time.Time) {
	if r.Agents == nil {
		r.Agents = map[string]time.Time{}
	}
	maps.DeleteFunc(r.Agents, func(_ string, until time.Time) bool { return time.Now().After(until) })
	r.Agents[name] = expires.Add(renewalGrace).UTC().Truncate(time.Second)
}

// edit updates a shared document by compare-and-swap, and retries after a conflict. It writes nothing if the value stays the same.
func edit[T any](ctx context.Context, documents *replica.Replica, key document.Key, change func(*T) error) error {
	for {
		_, _, changed := documents.Since(0, func(document.Key) bool { return false })
		d := documents.Get(key)
		var value T
		if err := json.Unmarshal(d.Data, &value); err != nil && d.Version > 0 {
			return fmt.Errorf("decode document %s: %w", key, err)
		}
		if err := change(&value); err != nil {
			return err
		}
		data, err := json.Marshal(value)
		if err != nil || slices.Equal(data, d.Data) {
			return err
		}
		_, err = documents.Write(ctx, document.Change{Key: key, Replaces: d.Version, Audience: document.Masters, Data: data})
		if !errors.Is(err, document.ErrConflict) {
			return err
		}
		select {
		case <-changed: // the conflicting write has reached this replica, so retry
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
