package signin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
)

// A client can close its half of the connection, which ends the request's context, and still read the response.
func TestHangingUpDoesntSkipTheCheck(t *testing.T) {
	t.Parallel()
	a := New(Config{Authenticator: access.Chain{}, Lifetime: time.Hour})
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	id, _, err := a.sessions.Begin(access.Principal{Name: "alice", Revoked: func(context.Context) bool { hangUp(); return false }})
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
