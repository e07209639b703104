// Package remoteauth authenticates requests by asking the masters. It's for servers that have no accounts of their own, such as
// the job scheduler or an agent. It caches the masters' answers, so that known clients keep working while no master answers.
//
// It imports other packages of internal/server and sdk/leader, and nothing of the host or of a framework.
package remoteauth

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/password"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// The master's answer about credentials is cached for identityTime. While no master responds, it's used for up to outageTime.
	identityTime = 10 * time.Second
	outageTime   = time.Hour
	// maxIdentities is the size of the cache of accepted credentials.
	maxIdentities = 1000
	// MaxCredentials limits the Authorization header, in bytes, so that it fits in a request to the master. The master
	// would take half a second to refuse a larger header, and that would delay other clients' sign-ins.
	MaxCredentials = 16 << 10
	// SessionPath is the endpoint that identifies a caller. Every master serves it, not only the leader.
	SessionPath = "/auth/session"
)

// Config has the settings of a Checker.
type Config struct {
	// Masters is the client for the masters. It must have no credentials of its own.
	Masters *leader.Client
	// Transport forwards browser sign-in requests to the leading master.
	Transport http.RoundTripper
	// Gate limits concurrent checks of credentials that aren't cached. If it's nil, there is no limit.
	Gate *admit.Gate
	// Insecure admits anonymous clients from other machines.
	Insecure bool
	// Remember reports whether to cache a caller's identity. Uncached callers are checked with the masters on each request.
	Remember func(Identity) bool
	// Unavailable is the error to wrap and return when no master answers.
	Unavailable error
}

// Checker checks credentials with the masters. It's safe for concurrent use.
type Checker struct {
	Config

	identities  *lru.Cache[[sha256.Size]byte, Identity]
	remembering sync.Mutex // held while adding to identities
	passwords   *password.Guard
	logins      loginsWatch
	rechecking  turn.Lines   // allows one recheck per principal at a time
	outages     atomic.Int64 // how many rechecks have found that no master answers
}

// New returns a Checker with an empty cache.
func New(config Config) *Checker {
	identities, _ := lru.New[[sha256.Size]byte, Identity](maxIdentities) // can't fail, because the size is positive
	return &Checker{Config: config, identities: identities, passwords: password.NewGuard(maxIdentities), logins: loginsWatch{masters: config.Masters}}
}

// Identity is what the master says about a request's credentials.
type Identity struct {
	// Required is false if the master doesn't require authentication.
	Required  *bool             `json:"required"`
	Principal string            `json:"principal"`
	Groups    []string          `json:"groups"`
	Claims    map[string]string `json:"claims"`
	Expires   time.Time         `json:"expires"`
	Problem   string            `json:"problem"`
	// Unavailable is set if the master can't check the credentials now, for example because a plugin is down.
	Unavailable bool `json:"unavailable"`
	// Logins is the revision of the shared logins, if the master uses them.
	Logins string `json:"logins"`

	asked, confirmed time.Time
}

// valid reports whether the identity can still be used while no master answers.
func (i Identity) valid() bool {
	return time.Since(i.confirmed) < outageTime && (i.Expires.IsZero() || time.Now().Before(i.Expires))
}

// In reports whether the list names the principal or one of its groups. A group is written as "group:NAME".
func (i Identity) In(list []string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		if group, ok := strings.CutPrefix(entry, "group:"); ok {
			return slices.Contains(i.Groups, group)
		}
		return entry == i.Principal && entry != ""
	})
}

// Authenticate accepts the credentials that the master accepts. It allows anonymous clients only from this machine,
// where they could use the master directly anyway.
func (c *Checker) Authenticate(r *http.Request) (Identity, error) {
	who, err := c.Identify(r.Context(), r.RemoteAddr, r.Header.Get("Authorization"))
	// Check the Host header too, because a web page can make its own name resolve to this machine (DNS rebinding).
	if err == nil && who.Principal == "" && !c.Insecure && (!IsLoopback(r.RemoteAddr) || !IsLoopback(r.Host)) {
		err = server.NewError(http.StatusForbidden, "the masters have no authentication, so the scheduler accepts only requests to localhost")
	}
	return who, err
}

// IsLoopback reports whether a host, with or without a port, can only be this machine.
func IsLoopback(address string) bool {
	host := (&url.URL{Host: address}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// Identify returns the identity behind the given Authorization header. The remote argument is the sender's address.
func (c *Checker) Identify(ctx context.Context, remote, credentials string) (Identity, error) {
	if len(credentials) > MaxCredentials {
		return Identity{}, server.NewError(http.StatusRequestHeaderFieldsTooLarge, fmt.Sprintf("credentials can have %d KiB", MaxCredentials>>10))
	}
	if known := c.recall(credentials); known.valid() {
		if time.Since(known.asked) < identityTime {
			return known, nil
		}
		if who, err := c.recheck(ctx, known.Principal, credentials); !errors.Is(err, errForgotten) {
			return who, err
		}
	}
	stranger, err := c.Gate.Admit(ctx, admit.Strangers, server.Address(remote), 0)
	if err != nil {
		return Identity{}, err
	}
	defer stranger.Done()
	if now := c.recall(credentials); now.valid() && time.Since(now.asked) < identityTime { // another request verified them while we waited
		return now, nil
	}
	who, err := c.askMaster(ctx, credentials, 8*time.Second)
	if err != nil {
		return who, fmt.Errorf("%w: no master can check your credentials: %w", c.Unavailable, err)
	}
	return c.remember(credentials, who)
}

// errForgotten means that the credentials are no longer cached, and must be checked from scratch.
var errForgotten = errors.New("the credentials are no longer remembered")

// recheck asks the master about cached credentials, with only one check per principal at a time. Without that limit, a
// tenant could encode one token in many ways and start hundreds of checks, each with its own connection. That load
// would make the master seem to be down, and during an outage, removed users keep their cached access.
func (c *Checker) recheck(ctx context.Context, principal, credentials string) (Identity, error) {
	outages := c.outages.Load()
	done, err := c.rechecking.Take(ctx, principal, 1)
	if err != nil {
		return Identity{}, context.Cause(ctx)
	}
	defer done()
	known := c.recall(credentials) // another request may have rechecked the credentials while we waited
	switch {
	case !known.valid():
		return Identity{}, errForgotten
	case time.Since(known.asked) < identityTime:
		return known, nil
	case c.outages.Load() != outages: // an outage was found while we waited; don't wait for the same frozen master again
		return c.remember(credentials, known)
	}
	if who, err := c.askMaster(ctx, credentials, time.Second); err == nil {
		return c.remember(credentials, who)
	}
	if c.outage(ctx) {
		c.outages.Add(1)
		return c.remember(credentials, known)
	}
	c.forget(credentials) // the masters are up and may just be slow to reject these credentials, so don't fall back to the cache
	return Identity{}, errForgotten
}

// outage reports whether all masters are unavailable. It sends no credentials, so that nobody can fake an outage by
// keeping an authenticator busy.
func (c *Checker) outage(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // a client mustn't fake an outage by hanging up
	defer cancel()
	return !c.Masters.AnyAnswers(ctx, leader.Request{Method: http.MethodGet, Path: leaderSessionPath})
}

// recall returns the cached identity for some credentials, or the zero value.
func (c *Checker) recall(credentials string) (who Identity) {
	if c.passwords.Allows("", credentials) {
		who, _ = c.identities.Get(sha256.Sum256([]byte(credentials)))
	}
	if !c.logins.covers(who) {
		return Identity{}
	}
	return who
}

// remember caches the master's answer about some credentials. It returns an error if the master didn't accept them.
func (c *Checker) remember(credentials string, who Identity) (Identity, error) {
	key := sha256.Sum256([]byte(credentials))
	if who.Principal == "" && (who.Required == nil || *who.Required) {
		c.identities.Remove(key)
		if who.Unavailable {
			return who, server.NewError(http.StatusServiceUnavailable, who.Problem)
		}
		return who, server.NewError(http.StatusUnauthorized, who.Problem)
	}
	if !c.Remember(who) { // if everyone were cached, any account at the identity provider could evict real users' entries
		c.identities.Remove(key)
		return who, nil
	}
	who.asked = time.Now()
	c.remembering.Lock()
	defer c.remembering.Unlock()
	if c.identities.Len() == maxIdentities && !c.identities.Contains(key) {
		c.makeRoom()
	}
	c.identities.Add(key, who)
	c.passwords.Accepted("", credentials)
	c.logins.follow(who)
	return who, nil
}

func (c *Checker) forget(credentials string) { c.identities.Remove(sha256.Sum256([]byte(credentials))) }

// makeRoom evicts the least recently used entry of the principal that has the most entries. With a plain LRU, one tenant could
// fill the cache with many encodings of its own credentials. The other tenants would then be locked out during the next outage.
func (c *Checker) makeRoom() {
	counts, most := map[string]int{}, 0
	var oldest [sha256.Size]byte
	for _, key := range slices.Backward(c.identities.Keys()) { // the newest first
		who, _ := c.identities.Peek(key)
		if counts[who.Principal]++; counts[who.Principal] >= most {
			oldest, most = key, counts[who.Principal]
		}
	}
	c.identities.Remove(oldest)
}

func (c *Checker) askMaster(ctx context.Context, credentials string, patience time.Duration) (Identity, error) {
	// Ignore the request's cancellation, so that a client can't fake an outage by hanging up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	who := Identity{confirmed: time.Now()}
	answer, err := c.describeCaller(ctx, credentials)
	if err != nil {
		return who, err
	}
	body, err := leader.Read(answer)
	if err == nil {
		err = json.Unmarshal(body, &who)
	}
	return who, err
}
