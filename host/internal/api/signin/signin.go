// Package signin lets browsers trade credentials for a session cookie, at the endpoints below /auth. Those also serve
// `mezzo login`, and the servers that ask the master who their callers are.
//
// It may import host/internal/auth, host/internal/api/endpoint and internal/server.
package signin

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	checker "github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// Config says how people can sign in.
type Config struct {
	// Authenticator checks all credentials but the cookie.
	Authenticator auth.Authenticator
	// Types are what a sign-in page should offer besides the providers: basic, token or certificate.
	Types     []string
	Providers []Provider
	// Lifetime is the longest time that a session lasts.
	Lifetime time.Duration
	Audit    *auth.Auditor
	// Shared is nil unless the master has shared logins, which are among its Documents.
	Shared     *auth.Shared
	Documents  *replica.Replica
	Leadership endpoint.Leadership
	// Realm is that of requests that change something.
	Realm string
	// Dir is the folder in which sessions survive a restart, as long as the cluster's Keys stay the same.
	Dir  string
	Keys []byte
}

// API serves the endpoints. It's also an auth.Authenticator that accepts their cookies, besides other credentials.
type API struct {
	config   Config
	sessions *auth.Sessions
	resuming sync.Mutex // keeps a session from being resumed twice, or while it ends
}

// New returns an API with the sessions in c.Dir.
func New(c Config) *API {
	a := &API{config: c}
	a.sessions = auth.NewSessions(c.Lifetime, func(hash [sha256.Size]byte) { _ = os.Remove(a.file(hash)) })
	a.expireFiles()
	return a
}

// Routes returns the endpoints. All but the one that changes a secret are open to everybody.
func (a *API) Routes() []endpoint.Route {
	get, post := []string{http.MethodGet}, []string{http.MethodPost}
	return []endpoint.Route{
		{Path: "/auth/session", Exact: true, Methods: []string{http.MethodGet, http.MethodPost, http.MethodDelete}, Handler: a.leaderIfAsked(a.session)},
		{Path: startPath, Exact: true, Methods: get, Handler: redirecting(a.start)},
		{Path: callbackPath, Methods: get, Handler: a.orShowCode(redirecting(a.callback))},
		{Path: user.SignOnPath, Exact: true, Methods: post, Handler: a.startInTerminal},
		{Path: user.TokenPath, Exact: true, Methods: post, Handler: a.issueToken},
		{Path: checker.LoginsPath, Exact: true, Methods: get, Handler: a.withShared(a.awaitLogins)},
		{Path: user.SecretPath, Exact: true, Methods: post, Realm: a.config.Realm, NoGuests: true, Handler: a.withShared(a.changeSecret)},
	}
}

// Authenticate implements auth.Authenticator. An Authorization header takes precedence over the cookie.
func (a *API) Authenticate(r *http.Request) (auth.Principal, error) {
	if r.Header.Get("Authorization") == "" {
		if err := a.resume(r, sessionCookie.get(r)); err != nil {
			return auth.Anonymous, err
		}
		if who, ok := a.sessions.Find(sessionCookie.get(r)); ok && (who.Revoked == nil || !who.Revoked(r.Context())) {
			if r.Context().Err() != nil { // a client must not be able to skip the check by hanging up
				return auth.Anonymous, auth.ErrCantAuthenticate
			}
			return who, nil
		}
		a.end(r)
	}
	return a.config.Authenticator.Authenticate(r)
}

// Challenge implements auth.Authenticator.
func (a *API) Challenge(realm string) string { return a.config.Authenticator.Challenge(realm) }

func (a *API) session(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	w.Header().Set("Cache-Control", "no-store")
	if origin.Foreign(w, r) {
		return endpoint.Errorf(http.StatusForbidden, origin.Refusal)
	}
	switch r.Method {
	case http.MethodDelete:
		_ = a.resume(r, sessionCookie.get(r)) // for the name in the audit log
		a.end(r)
		sessionCookie.remove(w, r)
		if _, err := os.Stat(a.fileOf(sessionCookie.get(r))); err == nil {
			return errors.New("end the session: the master can't delete its file")
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	case http.MethodPost:
		return a.signIn(w, r)
	}
	logins := a.loginsRevision() // first, so that an answer never seems newer than it is
	who, err := a.Authenticate(r)
	a.describe(w, r, who, logins, err)
	return nil
}

// signIn ignores the cookie: a session must not be able to renew itself.
func (a *API) signIn(w http.ResponseWriter, r *http.Request) error {
	who, err := a.config.Authenticator.Authenticate(r)
	if err == nil && !who.IsAnonymous() {
		who, err = a.begin(w, r, savedSession{Who: who, Header: r.Header})
	}
	if errors.Is(err, auth.ErrTooManySessions) {
		return endpoint.Unavailable(time.Minute, "%s", err)
	}
	if answer, ok := errors.AsType[*endpoint.Error](err); ok {
		return answer
	}
	if err != nil {
		return endpoint.Unauthorized(r, endpoint.SessionChallenge, err)
	}
	a.describe(w, r, who, "", nil)
	return nil
}

// begin replaces the browser's session with a new one.
func (a *API) begin(w http.ResponseWriter, r *http.Request, s savedSession) (auth.Principal, error) {
	a.end(r)
	id := rand.Text()
	who, err := a.sessions.Begin(id, s.Who)
	if err != nil {
		return who, err
	}
	a.save(id, savedSession{who, s.Header, s.Provider})
	sessionCookie.set(w, r, id, time.Until(who.Expires))
	a.config.Audit.Record(r.Context(), auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "SIGN_IN", Object: "session"})
	return who, nil
}

func (a *API) end(r *http.Request) {
	id := sessionCookie.get(r)
	if id != "" && os.Remove(a.fileOf(id)) == nil {
		_ = atomicfile.SyncDir(a.config.Dir) // otherwise, a power loss could bring the session back
	}
	a.resuming.Lock()
	defer a.resuming.Unlock()
	if who, ok := a.sessions.Find(id); ok {
		a.sessions.End(id)
		a.config.Audit.Record(r.Context(), auth.Entry{Principal: who, Address: r.RemoteAddr, Action: "SIGN_OUT", Object: "session"})
	}
}

// description says who the client is, and how it can sign in.
type description struct {
	Required   bool              `json:"required"`
	SignedIn   bool              `json:"signed_in"`
	CanSignOut bool              `json:"can_sign_out"`
	Principal  string            `json:"principal"`
	Groups     []string          `json:"groups"`
	Claims     map[string]string `json:"claims,omitempty"`
	Expires    time.Time         `json:"expires,omitzero"`
	// Problem is why the client isn't signed in. Unavailable is set if that's because its credentials can't be checked now.
	Problem     string `json:"problem,omitempty"`
	Unavailable bool   `json:"unavailable,omitempty"`
	// SignInError is why this browser's last single sign-on failed.
	SignInError string   `json:"signin_error,omitempty"`
	Methods     []method `json:"methods"`
	// Logins is the revision of the shared logins, for servers that remember the answer.
	Logins string `json:"logins,omitempty"`
}

type method struct {
	Type string `json:"type"`
	Name string `json:"name,omitempty"`
	URL  string `json:"url,omitempty"`
}

func (a *API) describe(w http.ResponseWriter, r *http.Request, who auth.Principal, logins string, problem error) {
	d := description{
		Required: problem != nil || !who.IsAnonymous(), SignedIn: !who.IsAnonymous(), CanSignOut: who.Ended != nil,
		Principal: who.Name, Groups: append([]string{}, who.Groups...), Claims: who.Claims, Expires: who.Expires, Methods: []method{}, Logins: logins,
	}
	if problem != nil {
		d.Problem, d.Unavailable = problem.Error(), errors.Is(problem, auth.ErrCantAuthenticate)
		d.SignInError = keptError(r)
	}
	for i, p := range a.config.Providers {
		d.Methods = append(d.Methods, method{"oidc", p.Name, startURL(i)})
	}
	for _, t := range a.config.Types {
		d.Methods = append(d.Methods, method{Type: t})
	}
	w.Header().Set("Content-Type", endpoint.TypeJSON)
	_ = json.NewEncoder(w).Encode(d) // fails only if the client is gone
}
