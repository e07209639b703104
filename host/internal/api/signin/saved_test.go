package signin

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bearer"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
)

const token = "Bearer the-token-of-alice"

// onlyAlice accepts her token.
type onlyAlice struct{ auth.Chain }

func (onlyAlice) Authenticate(r *http.Request) (auth.Principal, error) {
	if r.Header.Get("Authorization") != token {
		return auth.Anonymous, auth.ErrNoCredentials
	}
	return auth.Principal{Name: "alice"}, nil
}

func savingConfig(t *testing.T) Config {
	return Config{
		Authenticator: onlyAlice{}, Lifetime: time.Hour, Dir: filepath.Join(t.TempDir(), "sessions"), Keys: []byte("one"),
		Audit: audit.NewAuditor(slog.New(slog.DiscardHandler)),
	}
}

// signedIn begins a session, and returns a request that has only its cookie.
func signedIn(t *testing.T, a *API, s savedSession) *http.Request {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodDelete, "/auth/session", nil)
	if _, err := a.begin(w, r, s); err != nil {
		t.Fatal(err)
	}
	r.AddCookie(w.Result().Cookies()[0])
	return r
}

func withToken() savedSession {
	return savedSession{Who: auth.Principal{Name: "alice"}, Header: http.Header{"Authorization": {token}}}
}

func isAlice(a *API, r *http.Request) bool {
	who, err := a.Authenticate(r)
	return err == nil && who.Name == "alice" && who.Ended != nil
}

func TestWhichSessionsSurviveARestart(t *testing.T) {
	t.Parallel()
	provider := Provider{Provider: &bearer.Provider{}}
	singleSignOn := savedSession{Who: auth.Principal{Name: "alice"}, Provider: provider.id()}
	for _, tt := range []struct {
		name     string
		session  savedSession
		change   func(*Config)
		survives bool
	}{
		{"nothing has changed", withToken(), func(*Config) {}, true},
		{"the cluster has another key", withToken(), func(c *Config) { c.Keys = []byte("two") }, false},
		{"the credentials are refused", withToken(), func(c *Config) { c.Authenticator = auth.Chain{} }, false},
		{"authentication is off", withToken(), func(c *Config) { c.Authenticator = auth.NoAuthentication{} }, false},
		{"single sign-on", singleSignOn, func(*Config) {}, true},
		{"the provider is gone", singleSignOn, func(c *Config) { c.Providers = nil }, false},
	} {
		before := savingConfig(t)
		before.Providers = []Provider{provider}
		r, after := signedIn(t, New(before), tt.session), before
		tt.change(&after)
		if got := isAlice(New(after), r); got != tt.survives {
			t.Errorf("%s: signed in is %v", tt.name, got)
		}
		if got := isAlice(New(before), r); got != tt.survives {
			t.Errorf("%s: after going back, signed in is %v", tt.name, got)
		}
	}
}

func TestSessionWaitsForItsAuthenticator(t *testing.T) {
	t.Parallel()
	c := savingConfig(t)
	r, down := signedIn(t, New(c), withToken()), c
	down.Authenticator = failing{err: auth.ErrCantAuthenticate}
	if _, err := New(down).Authenticate(r); !errors.Is(err, auth.ErrCantAuthenticate) || !isAlice(New(c), r) {
		t.Errorf("got %v, or the session has ended", err)
	}
}

func TestSigningOutLastsBeyondARestart(t *testing.T) {
	t.Parallel()
	c := savingConfig(t)
	first := New(c)
	early, late := signedIn(t, first, withToken()), signedIn(t, first, withToken())
	second := New(c)
	w := httptest.NewRecorder()
	err := errors.Join(first.session(w, early, auth.Anonymous), second.session(w, late, auth.Anonymous))
	if err != nil || isAlice(first, early) || isAlice(second, late) || isAlice(New(c), early) || isAlice(New(c), late) {
		t.Errorf("got %v, or a session goes on", err)
	}
}

func TestSavedSessionsAreSecretAndExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := savingConfig(t)
		first := New(c)
		r := signedIn(t, first, withToken())
		file := first.fileOf(sessionCookie.get(r))
		if data, err := os.ReadFile(file); err != nil || bytes.Contains(data, []byte("alice")) {
			t.Errorf("the file has %q: %v", data, err)
		}
		expires := time.Now().Add(c.Lifetime)
		abandoned := filepath.Join(c.Dir, "abandoned")
		if err := errors.Join(os.WriteFile(abandoned, nil, 0o600), os.Chtimes(abandoned, time.Now(), time.Now())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(c.Lifetime / 2)
		if who, _ := New(c).Authenticate(r); !who.Expires.Equal(expires) {
			t.Errorf("after a restart, the session expires at %v, want %v", who.Expires, expires)
		}
		time.Sleep(c.Lifetime)
		if left, _ := os.ReadDir(c.Dir); len(left) > 0 {
			t.Errorf("these files outlive their sessions: %v", left)
		}
	})
}
