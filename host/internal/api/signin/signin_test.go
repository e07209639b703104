package signin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// A client can close its half of the connection, which ends the request's context, and still read the response.
func TestHangingUpDoesntSkipTheCheck(t *testing.T) {
	t.Parallel()
	a := New(Config{Authenticator: auth.Chain{}, Lifetime: time.Hour})
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	const id = "secret"
	_, err := a.sessions.Begin(id, auth.Principal{Name: "alice", Revoked: func(context.Context) bool { hangUp(); return false }})
	if err != nil {
		t.Fatal(err)
	}
	defer a.sessions.End(id)
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	r.AddCookie(&http.Cookie{Name: sessionCookie.name(r), Value: id})
	if who, err := a.Authenticate(r); err == nil {
		t.Errorf("got %s, although the check was interrupted", who)
	}
	if _, ok := a.sessions.Find(id); !ok {
		t.Error("the session has ended")
	}
}

// failing is an authenticator that always returns its error.
type failing struct {
	auth.Chain

	err error
}

func (f failing) Authenticate(*http.Request) (auth.Principal, error) {
	return auth.Anonymous, f.err
}

// The job scheduler and `mezzo whoami` must be able to tell wrong credentials from an authenticator that is down.
func TestSessionSaysThatAuthenticatorIsDown(t *testing.T) {
	t.Parallel()
	for problem, want := range map[error]bool{auth.ErrCantAuthenticate: true, http.ErrNoCookie: false} {
		w := httptest.NewRecorder()
		err := New(Config{Authenticator: failing{err: problem}}).session(w, httptest.NewRequest(http.MethodGet, "/", nil), auth.Anonymous)
		if err != nil || strings.Contains(w.Body.String(), `"unavailable":true`) != want {
			t.Errorf("%v: got %s, %v", problem, w.Body, err)
		}
	}
}

// The route has no realm, so the Mux doesn't check its origin.
func TestOtherOriginsCantUseSession(t *testing.T) {
	t.Parallel()
	a := New(Config{Authenticator: auth.NoAuthentication{}})
	for from, allowed := range map[string]bool{"": true, "https://master": true, "http://master": false, "https://master:31000": false} {
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodDelete} {
			r := httptest.NewRequest(method, "https://master/auth/session", nil)
			r.Header.Set("Origin", from)
			if err := a.session(httptest.NewRecorder(), r, auth.Anonymous); (err == nil) != allowed {
				t.Errorf("%s from %q: got %v", method, from, err)
			}
		}
	}
}
