package proxy

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// wantsCredentials is an authenticator that always reports missing credentials, as happens for requests through a tunnel.
type wantsCredentials struct{ auth.NoAuthentication }

func (wantsCredentials) Authenticate(*http.Request) (auth.Principal, error) {
	return auth.Principal{}, auth.ErrNoCredentials
}

// Even if the master admits clients without credentials, each agent applies its own rules to those clients.
func TestAgentDecidesAboutGuests(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		agent     auth.Authenticator
		who, path string
		allowed   bool
	}{
		{wantsCredentials{}, auth.GuestName, "/state", true},
		{wantsCredentials{}, auth.GuestName, "/api/v1", false},
		{wantsCredentials{}, auth.GuestName, "/logging/toggle", false},
		{wantsCredentials{}, "alice", "/api/v1", true},
		{auth.NoAuthentication{}, auth.GuestName, "/api/v1", true},
	} {
		handle := func(_ http.ResponseWriter, _ *http.Request, who auth.Principal) error {
			if who.Name != tt.who {
				t.Errorf("%+v: the agent sees %q", tt, who.Name)
			}
			return nil
		}
		mux := endpoint.NewMux(Callers{tt.agent})
		mux.GuestRealms = []string{"read"}
		mux.Handle(endpoint.Route{Path: "/state", Realm: "read", Handler: handle}, endpoint.Route{Path: "/api/v1", Realm: "write", Handler: handle},
			endpoint.Route{Path: "/logging/toggle", Realm: "read", NoGuests: true, Handler: handle})
		resp, err := proxyTo(t, mux.ServeHTTP).Do(auth.Principal{Name: tt.who}, "a", httptest.NewRequestWithContext(t.Context(), http.MethodGet, tt.path, nil))
		if err == nil {
			_ = resp.Body.Close()
		}
		if (err == nil && resp.StatusCode == http.StatusOK) != tt.allowed {
			t.Errorf("%+v: got the error %v", tt, err)
		}
	}
}
