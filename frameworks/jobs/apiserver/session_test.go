package apiserver

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The masters use TLS, and the scheduler is configured with a master that isn't the leader. The tests in test/web use a real master.
func TestSessionsAreWithTheLeadingMaster(t *testing.T) {
	t.Parallel()
	leading := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := origin.CookieName(origin.SessionCookie, r.Host, true)
		if r.URL.Path == remoteauth.AuthorizePath {
			fmt.Fprint(w, `{"filter": {"op": "true"}}`)
		} else if r.Method == http.MethodPost {
			http.SetCookie(w, &http.Cookie{Name: name, Value: "ID", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode})
		} else if c, err := r.Cookie(name); err == nil && c.Value == "ID" {
			fmt.Fprint(w, `{"principal": "alice"}`)
		} else {
			fmt.Fprint(w, `{"required": true}`)
		}
	}))
	defer leading.Close()
	following := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			http.Redirect(w, r, leading.URL, http.StatusTemporaryRedirect)
		}
	}))
	defer following.Close()
	peers, _ := leading.Client().Transport.(*http.Transport)
	for want, state := range map[string]*tls.ConnectionState{
		"mezzo-session-5055=ID; HttpOnly; SameSite=Strict":                nil,
		"__Host-mezzo-session-5055=ID; HttpOnly; Secure; SameSite=Strict": {},
	} {
		send := func(method, path string, header http.Header) *httptest.ResponseRecorder {
			masters, err := leader.New(leader.Config{Masters: []string{following.URL}, TLS: peers.TLSClientConfig})
			if err != nil {
				t.Fatal(err)
			}
			w, r := httptest.NewRecorder(), httptest.NewRequest(method, "http://jobs:5055"+path, nil)
			r.TLS, r.Header = state, header
			(&Server{Masters: masters, Peers: peers}).Handler().ServeHTTP(w, r) // each request goes to a new scheduler
			return w
		}
		if got := send(http.MethodPost, remoteauth.SessionPath, http.Header{}).Header().Get("Set-Cookie"); got != want {
			t.Errorf("the cookie is %q, want %q", got, want)
		}
		cookie, _, _ := strings.Cut(want, ";")
		if w := send(http.MethodGet, "/v1/teams", http.Header{"Cookie": {cookie}, "X-Requested-With": {"mezzo"}}); !strings.Contains(w.Body.String(), "alice") {
			t.Errorf("a page gets %d %s", w.Code, w.Body)
		}
		for _, header := range []http.Header{{"Cookie": {cookie}}, {"Cookie": {cookie}, "X-Requested-With": {"mezzo"}, "Origin": {"https://jobs:8080"}}} {
			if w := send(http.MethodGet, "/v1/teams", header); w.Code == http.StatusOK {
				t.Errorf("%v is accepted", header)
			}
		}
		if w := send(http.MethodGet, oidcPath+"%2e%2e/%2e%2e/state", http.Header{}); w.Code == http.StatusOK {
			t.Error("another endpoint of the master has answered")
		}
		if w := send(http.MethodGet, oidcPath+"start", http.Header{}); strings.Contains(w.Body.String(), "cert_file") != (state == nil) {
			t.Errorf("single sign-on with TLS = %t gets %d %s", state != nil, w.Code, w.Body)
		}
	}
}
