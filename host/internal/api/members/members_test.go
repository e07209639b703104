package members

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// wantsCredentials is an authenticator that always reports missing credentials.
type wantsCredentials struct{ auth.NoAuthentication }

func (wantsCredentials) Authenticate(*http.Request) (auth.Principal, error) {
	return auth.Principal{}, auth.ErrNoCredentials
}

// Even if anonymous writes are allowed, a guest can't get the masters' secret from a backup, or add or remove masters.
func TestGuestsAreRefused(t *testing.T) {
	t.Parallel()
	mux := endpoint.NewMux(wantsCredentials{})
	mux.GuestRealms = []string{masterapi.RealmRead, masterapi.RealmWrite}
	for _, route := range new(API).Routes() {
		route.Handler = func(http.ResponseWriter, *http.Request, auth.Principal) error { return nil }
		mux.Handle(route)
	}
	for _, path := range []string{backupPath, "/masters/join", "/masters/leave"} {
		w := httptest.NewRecorder()
		if mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, nil)); w.Code != http.StatusUnauthorized {
			t.Errorf("%s: status %d", path, w.Code)
		}
	}
}
