package apiserver

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// from adds the caller to a request's context. Pass an empty team name for a request that concerns all teams.
func (s *Server) from(r *http.Request, who access.Caller, team string) *http.Request {
	c := rest.Caller{Principal: server.Principal{Name: who.Principal, Groups: who.Groups}, Address: r.RemoteAddr, Auditor: s.Audit}
	if team != "" {
		c.Scope = "team " + audit.ID(team)
	}
	return rest.WithCaller(r, c)
}

// authenticate identifies a request's sender. It audits wrong credentials, but not missing ones: many clients first try without any.
func (s *Server) authenticate(r *http.Request) (access.Caller, error) {
	identity, err := s.signIn.Authenticate(r)
	who := access.Caller{Identity: identity, Credentials: r.Header.Get("Authorization")}
	refused, _ := errors.AsType[rest.Error](err)
	wrong := refused.Status == http.StatusUnauthorized && who.Credentials != "" || refused.Status == http.StatusForbidden
	if wrong && s.wrongSecrets.allow(server.Address(r.RemoteAddr)) {
		e := audit.OfRequest(r)
		e.Action, e.Denied = "SIGN_IN", refused.Text
		if name, _, ok := r.BasicAuth(); ok { // the name is unverified, so it isn't the record's principal
			e.Object = "login " + audit.ID(name) + ": " + e.Object
		}
		rest.Record(s.from(r, access.Caller{}, "").Context(), e)
	}
	return who, err
}

// refuseWithoutTeam rejects a request that has no team. For the scheduler's own API, the handler still parses the
// request, so that the audit record says what the caller attempted.
func (s *Server) refuseWithoutTeam(w http.ResponseWriter, r *http.Request, who access.Caller, refusal rest.Error) error {
	r = s.from(r, who, teamIn(r))
	if _, pattern := s.noTeam.Routes.Handler(r); pattern != "" && !strings.Contains(r.URL.Path, "..") {
		return s.admitted(guest(who), s.noTeam.serve)(w, r.WithContext(access.With(r.Context(), access.NoTeam(who, refusal.Text))))
	}
	e := audit.OfRequest(r)
	e.Denied = refusal.Text
	rest.Record(r.Context(), e)
	return refusal
}

// Audit records of wrong credentials are rate-limited, so that strangers can't push other records out of the audit
// files. There's a limit for each address and an overall limit. Each allows a burst, and then one record per interval.
const (
	burstOfOne, intervalOfOne = 10, time.Minute
	burstOfAll, intervalOfAll = 100, 6 * time.Second
	// maxAddresses is how many addresses have their own rate limiter.
	maxAddresses = 1000
)

// wrongSecrets rate-limits the audit records about wrong credentials.
type wrongSecrets struct {
	mu        sync.Mutex
	all       *rate.Limiter
	addresses *lru.Cache[string, *rate.Limiter]
}

func newWrongSecrets() *wrongSecrets {
	addresses, _ := lru.New[string, *rate.Limiter](maxAddresses) // can't fail: the size is positive
	return &wrongSecrets{all: rate.NewLimiter(rate.Every(intervalOfAll), burstOfAll), addresses: addresses}
}

func (w *wrongSecrets) allow(address string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	own, known := w.addresses.Get(address)
	if !known {
		own = rate.NewLimiter(rate.Every(intervalOfOne), burstOfOne)
		w.addresses.Add(address, own)
	}
	return own.Allow() && w.all.Allow()
}
