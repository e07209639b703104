package bootstrap

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// MaxUses is the highest use limit for a token. It's low because each use rewrites the token's whole list of machines.
	MaxUses = 1000
	// longestLifetime is the highest join_certificate_lifetime, plus a day for clock skew.
	longestLifetime = 366 * 24 * time.Hour
	// keepExpired is how long the masters remember an expired token, so that they can report it as expired rather than unknown.
	keepExpired = 7 * 24 * time.Hour
)

// TokenOptions describes a new token.
type TokenOptions struct {
	Role join.Role
	// Uses is how many machines can join with the token, or join.Unlimited. It must be 1 for a master.
	Uses int
	TTL  time.Duration
}

// DefaultTokenOptions returns the options for a token that adds a cluster's first agents.
func DefaultTokenOptions() TokenOptions {
	return TokenOptions{Role: join.AgentRole, Uses: 100, TTL: 24 * time.Hour}
}

// Validate returns an error if the options are invalid.
func (o TokenOptions) Validate() error {
	switch {
	case o.Role != join.AgentRole && o.Role != join.MasterRole:
		return fmt.Errorf("unknown role %q", o.Role)
	case o.Role == join.MasterRole && o.Uses != 1:
		return errors.New("a token for a master can be used only once: leave out --uses, and create a token for each master")
	case o.Uses < 0 || o.Uses > MaxUses:
		return fmt.Errorf("--uses must be a number from 1 to %d, or unlimited", MaxUses)
	case o.TTL < time.Second:
		return errors.New("--ttl must be at least 1s")
	}
	return nil
}

// CreateToken makes a token, and stores the token's hash in the cluster. The expiration time is based on the leader's clock.
func CreateToken(ctx context.Context, c replica.Client, o TokenOptions) (*Token, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	cluster, now, err := describe(ctx, c.Masters)
	if err != nil {
		return nil, err
	}
	cas, err := x509.ParseCertificates(cluster.CAs)
	if err != nil || len(cas) == 0 {
		return nil, fmt.Errorf("read the cluster's CA: %w", cmp.Or(err, errors.New("the master has none")))
	}
	t := &Token{
		ID: hex.EncodeToString(random(idSize)), Role: o.Role, Masters: cluster.Masters, Fingerprint: clusterca.Fingerprint(cas[0]),
		Expires: now.Add(o.TTL).UTC(), secret: random(secretSize),
	}
	hash := sha256.Sum256(t.secret)
	return t, replica.Edit(ctx, c, join.TokensKey, document.Masters, fmt.Sprintf("create %s token %s", o.Role, t.ID), func(all *join.Tokens) error {
		if all.ByID == nil {
			all.ByID = map[string]join.Grant{}
		}
		maps.DeleteFunc(all.ByID, func(_ string, g join.Grant) bool { return now.Sub(g.Expires) > keepExpired })
		all.ByID[t.ID] = join.Grant{Role: o.Role, Hash: hash[:], Expires: t.Expires, Uses: o.Uses}
		return nil
	})
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return b
}

// describe asks a master for a description of the cluster. It also returns the master's current time.
func describe(ctx context.Context, masters *leader.Client) (cluster join.Cluster, now time.Time, err error) {
	resp, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: join.ClusterPath})
	if err != nil {
		return cluster, now, err
	}
	body, err := leader.Read(resp)
	if leader.IsStatus(err, http.StatusNotFound) {
		return cluster, now, errNoEnrollment
	}
	if err != nil {
		return cluster, now, err
	}
	if err := json.Unmarshal(body, &cluster); err != nil {
		return cluster, now, fmt.Errorf("decode the answer from %s: %w", join.ClusterPath, err)
	}
	return cluster, timeOf(resp), nil
}

// timeOf returns the server's time from the Date header. The header is only accurate to a second, so timeOf prefers the
// local time if the clocks agree within two seconds.
func timeOf(resp *http.Response) time.Time {
	now := time.Now()
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil && now.Sub(date).Abs() > 2*time.Second {
		return date
	}
	return now
}

// TokenState says whether machines can join with a token.
type TokenState string

// The states of a token.
const (
	Valid   TokenState = "valid"
	UsedUp  TokenState = "used up"
	Expired TokenState = "expired"
	Revoked TokenState = "revoked"
)

// TokenStatus describes a token, without its secret.
type TokenStatus struct {
	ID      string     `json:"id"`
	Role    join.Role  `json:"role"`
	State   TokenState `json:"state"`
	Expires time.Time  `json:"expires"`
	// Uses is 0 for an unlimited token. The machines that use such a token aren't recorded.
	Uses   int      `json:"uses"`
	UsedBy []string `json:"used_by"`
}

// ListTokens returns the cluster's tokens, in the order in which they expire.
func ListTokens(ctx context.Context, c replica.Client) ([]TokenStatus, error) {
	var all join.Tokens
	if _, err := c.Read(ctx, join.TokensKey, &all); err != nil {
		return nil, err
	}
	list := []TokenStatus{}
	for id, g := range all.ByID {
		list = append(list, TokenStatus{ID: id, Role: g.Role, State: stateOf(g), Expires: g.Expires, Uses: g.Uses, UsedBy: append([]string{}, g.UsedBy...)})
	}
	slices.SortFunc(list, func(a, b TokenStatus) int { return cmp.Or(a.Expires.Compare(b.Expires), cmp.Compare(a.ID, b.ID)) })
	return list, nil
}

func stateOf(g join.Grant) TokenState {
	switch {
	case g.Revoked:
		return Revoked
	case g.Uses != join.Unlimited && len(g.UsedBy) >= g.Uses:
		return UsedUp
	case time.Now().After(g.Expires):
		return Expired
	}
	return Valid
}

var (
	idFormat   = regexp.MustCompile(`^[0-9a-f]{12}$`)
	nameFormat = regexp.MustCompile(`^agent-[0-9a-f]{32}$`)
)

// RevokeToken stops more machines from joining with a token, and returns the token's ID. Machines that have already
// joined aren't affected. The text argument can be the ID or the whole token.
func RevokeToken(ctx context.Context, c replica.Client, text string) (id string, err error) {
	if t, err := ParseToken(text); err == nil {
		text = t.ID
	}
	if !idFormat.MatchString(text) { // don't echo text, which may be most of a token
		return "", errors.New("that is neither a token nor the ID of one: `mezzo cluster token list` shows the IDs")
	}
	return text, replica.Edit(ctx, c, join.TokensKey, document.Masters, "revoke token "+text, func(all *join.Tokens) error {
		g, found := all.ByID[text]
		if !found {
			return fmt.Errorf("the cluster has no token %s: `mezzo cluster token list` shows the IDs", text)
		}
		g.Revoked = true
		all.ByID[text] = g
		return nil
	})
}

// Revoke makes all masters refuse the agent whose certificate has this name, and ends the agent's connection.
func Revoke(ctx context.Context, c replica.Client, name string) error {
	if !nameFormat.MatchString(name) {
		return fmt.Errorf("%q is not the name in the certificate of an agent that joined with a token (\"agent-\" and 32 characters)", name)
	}
	return replica.Edit(ctx, c, join.RevokedKey, document.Masters, "revoke "+name, func(all *join.Revocations) error {
		all.Add(name, time.Now().Add(longestLifetime))
		return nil
	})
}
