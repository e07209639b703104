package signin

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bearer"
)

// withProvider returns an API whose provider calls check with each code, and then refuses it as "checked".
func withProvider(t *testing.T, check func(code string)) *API {
	key, _, _ := ed25519.GenerateKey(nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/token":
			check(r.FormValue("code"))
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"error":"checked"}`)
		case "/keys":
			fmt.Fprintf(w, `{"kty":"OKP","crv":"Ed25519","x":%q}`, base64.RawURLEncoding.EncodeToString(key))
		default:
			fmt.Fprintf(w, `{"issuer":"%s","authorization_endpoint":"%[1]s","token_endpoint":"%[1]s/token","jwks_uri":"%[1]s/keys"}`, "http://"+r.Host)
		}
	}))
	t.Cleanup(server.Close)
	p, err := bearer.NewProvider(bearer.JWT{Issuer: server.URL, Audience: "mezzo"}, bearer.Client{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return New(Config{Providers: []Provider{{Provider: p}}})
}

// A made-up cookie would stay in memory while its request waits for the provider.
func TestCookiesWithManyValues(t *testing.T) {
	t.Parallel()
	a := withProvider(t, func(string) { t.Error("the provider was asked") })
	r := httptest.NewRequest(http.MethodGet, callbackPath+"?state=x&code=x", nil)
	r.AddCookie(&http.Cookie{Name: attemptCookie.name(r), Value: "provider=0&state=x" + strings.Repeat("&a", 1000)})
	if _, err := a.callback(httptest.NewRecorder(), r); err == nil {
		t.Error("the cookie is accepted")
	}
}

func TestOtherSitesCantBeginASignIn(t *testing.T) {
	t.Parallel()
	a := withProvider(t, func(string) {})
	for site, allowed := range map[string]bool{"same-origin": true, "": true, "same-site": false, "cross-site": false, "none": false} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, startURL(0), nil)
		r.Header.Set("Sec-Fetch-Site", site)
		if _, err := a.start(w, r); (err == nil) != allowed || (w.Header().Get("Set-Cookie") != "") != allowed {
			t.Errorf("from %q: error %v, header %v", site, err, w.Header())
		}
	}
}

// Only the browser whose sign-in has failed learns why. The address doesn't have the reason, because anybody can make up a link.
func TestReasonForAFailure(t *testing.T) {
	t.Parallel()
	a := withProvider(t, func(string) {})
	a.config.Authenticator = auth.Chain{}
	failed, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, callbackPath+"?state=x&error=n%C3%B6%3B+%22no%22", nil)
	r.AddCookie(&http.Cookie{Name: attemptCookie.name(r), Value: "provider=0&state=x"})
	if err := redirecting(a.callback)(failed, r, auth.Anonymous); err != nil || failed.Header().Get("Location") != "/?signin_error" {
		t.Fatalf("error %v, header %v", err, failed.Header())
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/auth/session", nil)
	for _, c := range failed.Result().Cookies() {
		r.AddCookie(c)
	}
	if err := a.session(w, r, auth.Anonymous); err != nil || !strings.Contains(w.Body.String(), `"signin_error":" refused: nö; \"no\" "`) {
		t.Errorf("got %s, %v", w.Body, err)
	}
}
