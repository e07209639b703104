package api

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
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// identityTime is how long the master's word about some credentials holds, and outageTime how long if no master answers.
	identityTime = 10 * time.Second
	outageTime   = time.Hour
	// maxIdentities is how many accepted credentials are remembered.
	maxIdentities = 1000
	// maxCredentials limits the Authorization header, in bytes, so that it fits in a request to the master. The master takes half a second to
	// refuse an oversized header, which would delay other clients' sign-ins.
	maxCredentials = 16 << 10
	// sessionPath is the endpoint that identifies a caller. Every master serves it, not only the leader.
	sessionPath = "/auth/session"
)

// identity is what the master says about a request's credentials.
type identity struct {
	// Required is false if the master is open to everybody.
	Required  *bool     `json:"required"`
	Principal string    `json:"principal"`
	Groups    []string  `json:"groups"`
	Expires   time.Time `json:"expires"`
	Problem   string    `json:"problem"`
	// Unavailable is set if the master can't check the credentials now, for example because a plugin is down.
	Unavailable bool `json:"unavailable"`

	asked, confirmed time.Time
}

// valid reports whether the identity can still be used while no master answers.
func (i identity) valid() bool {
	return time.Since(i.confirmed) < outageTime && (i.Expires.IsZero() || time.Now().Before(i.Expires))
}

// in reports whether a list has the principal, or one of its groups as "group:NAME".
func (i identity) in(list []string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		if group, ok := strings.CutPrefix(entry, "group:"); ok {
			return slices.Contains(i.Groups, group)
		}
		return entry == i.Principal && entry != ""
	})
}

// authenticate accepts the credentials that the master accepts. Anonymous clients must be on this machine: from there, they could
// use the master directly, too.
func (s *Server) authenticate(r *http.Request) (identity, error) {
	who, err := s.identify(r.Context(), r.RemoteAddr, r.Header.Get("Authorization"))
	// The name matters because a web page can make its own name point to this machine.
	if err == nil && who.Principal == "" && !s.Insecure && (!IsLoopback(r.RemoteAddr) || !IsLoopback(r.Host)) {
		err = refusal{http.StatusForbidden, "the masters have no authentication, so the scheduler accepts only requests to localhost"}
	}
	return who, err
}

// IsLoopback reports whether a host, with or without a port, can only be this machine.
func IsLoopback(address string) bool {
	host := (&url.URL{Host: address}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func (s *Server) identify(ctx context.Context, remote, credentials string) (identity, error) {
	if len(credentials) > maxCredentials {
		return identity{}, refusal{http.StatusRequestHeaderFieldsTooLarge, fmt.Sprintf("credentials can have %d KiB", maxCredentials>>10)}
	}
	if known := s.recall(credentials); known.valid() {
		if time.Since(known.asked) < identityTime {
			return known, nil
		}
		if who, err := s.recheck(ctx, known.Principal, credentials); !errors.Is(err, errForgotten) {
			return who, err
		}
	}
	stranger, err := s.Gate.Admit(ctx, admit.Strangers, server.Address(remote), 0)
	if err != nil {
		return identity{}, err
	}
	defer stranger.Done()
	if now := s.recall(credentials); now.valid() && time.Since(now.asked) < identityTime { // another request has asked meanwhile
		return now, nil
	}
	who, err := s.askMaster(ctx, credentials, 8*time.Second)
	if err != nil {
		return who, fmt.Errorf("%w: no master can check your credentials: %w", job.ErrUnavailable, err)
	}
	return s.remember(credentials, who)
}

// errForgotten means that credentials must be checked like new ones.
var errForgotten = errors.New("the credentials are no longer remembered")

// recheck asks the master about a principal's remembered credentials, one at a time. Each check needs a new connection, and the same
// token can be written in many ways. Hundreds of checks at once would make the master seem down, and removed users would keep their access.
func (s *Server) recheck(ctx context.Context, principal, credentials string) (identity, error) {
	outages := s.outages.Load()
	done, err := s.rechecking.Take(ctx, principal, 1)
	if err != nil {
		return identity{}, context.Cause(ctx)
	}
	defer done()
	known := s.recall(credentials) // another request may have asked meanwhile
	switch {
	case !known.valid():
		return identity{}, errForgotten
	case time.Since(known.asked) < identityTime:
		return known, nil
	case s.outages.Load() != outages: // otherwise, each request in line would wait for the same frozen master
		return s.remember(credentials, known)
	}
	if who, err := s.askMaster(ctx, credentials, time.Second); err == nil {
		return s.remember(credentials, who)
	}
	if s.outage(ctx) {
		s.outages.Add(1)
		return s.remember(credentials, known)
	}
	s.forget(credentials) // a master is up, and may just be slow to reject the credentials
	return identity{}, errForgotten
}

// outage reports whether all masters are unavailable. It asks without credentials, so nobody can delay the answer by keeping an
// authenticator busy.
func (s *Server) outage(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // see askMaster
	defer cancel()
	return !s.Masters.AnyAnswers(ctx, leader.Request{Method: http.MethodGet, Path: sessionPath})
}

// recall returns the master's last answer about some credentials, or the zero value.
func (s *Server) recall(credentials string) (who identity) {
	if s.passwords.Allows("", credentials) {
		who, _ = s.identities.Get(sha256.Sum256([]byte(credentials)))
	}
	return who
}

// remember caches the master's answer about some credentials. It returns an error if the master didn't accept them.
func (s *Server) remember(credentials string, who identity) (identity, error) {
	key := sha256.Sum256([]byte(credentials))
	if who.Principal == "" && (who.Required == nil || *who.Required) {
		s.identities.Remove(key)
		if who.Unavailable {
			return who, refusal{http.StatusServiceUnavailable, who.Problem}
		}
		return who, refusal{http.StatusUnauthorized, who.Problem}
	}
	if !s.lists(who) { // anybody may have an account with the masters' identity provider, and could push out the teams' credentials
		s.identities.Remove(key)
		return who, nil
	}
	who.asked = time.Now()
	s.remembering.Lock()
	defer s.remembering.Unlock()
	if s.identities.Len() == maxIdentities && !s.identities.Contains(key) {
		s.makeRoom()
	}
	s.identities.Add(key, who)
	s.passwords.Accepted("", credentials)
	return who, nil
}

func (s *Server) forget(credentials string) { s.identities.Remove(sha256.Sum256([]byte(credentials))) }

// makeRoom forgets the least recently used credentials of the principal that has the most. A tenant can write its credentials in any
// number of ways. If those pushed other tenants out of the cache, these tenants would be locked out during the next outage.
func (s *Server) makeRoom() {
	counts, most := map[string]int{}, 0
	var oldest [sha256.Size]byte
	for _, key := range slices.Backward(s.identities.Keys()) { // the newest first
		who, _ := s.identities.Peek(key)
		if counts[who.Principal]++; counts[who.Principal] >= most {
			oldest, most = key, counts[who.Principal]
		}
	}
	s.identities.Remove(oldest)
}

// lists reports whether the configuration gives somebody any rights.
func (s *Server) lists(who identity) bool {
	return who.in(s.Admins) || who.in(s.Monitors) || slices.ContainsFunc(s.Teams, func(t *Team) bool { return t.admits(who) || who.in(t.Balancers) })
}

func (s *Server) askMaster(ctx context.Context, credentials string, patience time.Duration) (identity, error) {
	// The client must not be able to fake an outage by hanging up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	who := identity{confirmed: time.Now()}
	answer, err := s.describeCaller(ctx, credentials)
	if err != nil {
		return who, err
	}
	body, err := leader.Read(answer)
	if err == nil {
		err = json.Unmarshal(body, &who)
	}
	return who, err
}
