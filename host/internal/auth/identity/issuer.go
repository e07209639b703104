package identity

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// maintenanceInterval is how often the leader checks whether the keys have to change.
const maintenanceInterval = 500 * time.Millisecond

// Settings holds a master's settings for identity tokens.
type Settings struct {
	// Issuer is the "iss" claim. By default, it's the URL of the master that made the first key.
	Issuer string
	// URL is where clients reach this master.
	URL                        string
	TokenLifetime, KeyLifetime time.Duration
	// Teams maps team names to principals, for teams that are configured only in the job scheduler.
	Teams map[string]string
	// NoLogins is set if the master doesn't authenticate frameworks. Anybody can then act as any team's scheduler.
	NoLogins bool
}

// Config holds an Issuer's settings and dependencies.
type Config struct {
	Settings
	endpoint.Leadership

	Documents *replica.Replica
	Control   *auth.Control
	Audit     *auth.Auditor
	Gate      *admit.Gate
	Log       *slog.Logger
}

// Issuer signs identity tokens for tasks, and manages the keys, on one master. It is safe for concurrent use.
type Issuer struct {
	Config

	keys  *replica.Decoded[keyring]
	teams *replica.Decoded[team.Document]
	// editing is held during a change of the keys.
	editing sync.Mutex
}

// New returns an Issuer. It writes nothing yet.
func New(c Config) *Issuer {
	return &Issuer{Config: c, keys: replica.Decode[keyring](c.Documents, DocumentKey), teams: replica.Decode[team.Document](c.Documents, replica.Teams)}
}

// name returns the "iss" claim. It's empty if there are no keys and Settings.Issuer isn't set.
func (i *Issuer) name(r keyring) string { return cmp.Or(i.Issuer, r.Issuer) }

// Maintain creates and rotates the keys until ctx ends. Call it only on the leader. A private document needs the
// masters' key to be backed up, so Maintain does nothing until the cluster has at least one document. Before then,
// the keys are created by the first token request or by an operator's command.
func (i *Issuer) Maintain(ctx context.Context) {
	for shares := false; backoff.Sleep(ctx, maintenanceInterval) == nil; {
		if shares = shares || len(i.Documents.All()) > 0; !shares {
			continue
		}
		if _, err := i.edit(ctx, nil); err != nil {
			i.Log.Debug("cannot maintain the identity keys; trying again", "error", err)
		}
	}
}

// edit calls the optional change function, and then does any maintenance that is due. It saves the keys if they've changed.
func (i *Issuer) edit(ctx context.Context, change func(r *keyring, now time.Time) error) (keyring, error) {
	i.editing.Lock()
	defer i.editing.Unlock()
	stored, r, now := i.Documents.Get(DocumentKey), keyring{Issuer: cmp.Or(i.Issuer, i.URL)}, time.Now().UTC()
	if err := json.Unmarshal(stored.Data, &r); err != nil && stored.Version > 0 {
		return r, fmt.Errorf("decode document %s: %w", DocumentKey, err)
	}
	if change != nil {
		if err := change(&r, now); err != nil {
			return r, err
		}
	}
	r.maintain(i.Settings, now)
	data, err := json.Marshal(r)
	if err != nil || bytes.Equal(data, stored.Data) {
		return r, err
	}
	if _, err := i.Documents.Write(ctx, document.Change{Key: DocumentKey, Replaces: stored.Version, Audience: document.Private, Data: data}); err != nil {
		return r, fmt.Errorf("store the identity keys: %w", err)
	}
	i.Log.Info("identity keys changed", "issuer", i.name(r), "current", r.find(Current).Private.KeyID, "next", r.find(Next).Private.KeyID, "keys", len(r.Keys))
	return r, nil
}

// signingKeys returns the keyring. It first updates the keyring if there's no Current key or that key's TokenLifetime is too short.
func (i *Issuer) signingKeys(ctx context.Context) (keyring, error) {
	r, _ := i.keys.Get() // if the document is invalid, i.edit reports that below
	if current := r.find(Current); current != nil && current.TokenLifetime >= i.TokenLifetime {
		return r, nil
	}
	return i.edit(ctx, nil)
}
