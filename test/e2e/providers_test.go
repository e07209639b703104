//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// newBrowser returns a client with cookies of its own.
func newBrowser() *http.Client {
	jar, _ := cookiejar.New(nil)
	return &http.Client{Jar: jar, Transport: cluster.Client.Transport}
}

// browse returns the last response and its page.
func browse(t *testing.T, browser *http.Client, address string) (*http.Response, string) {
	t.Helper()
	resp, err := browser.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, _ := io.ReadAll(resp.Body)
	return resp, string(page)
}

// startThief starts a provider that redirects browsers to the address in lure, and keeps their state parameter. It reports the codes that it gets.
func startThief(t *testing.T, keys string, lure <-chan *url.URL, codes chan<- string) (issuer string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/authorize":
			to := *<-lure
			query := to.Query()
			query.Set("state", r.FormValue("state"))
			to.RawQuery = query.Encode()
			http.Redirect(w, r, to.String(), http.StatusFound)
		case "/token":
			select {
			case codes <- r.FormValue("code"):
			default:
			}
		default:
			fmt.Fprintf(w, `{"issuer":"%s","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token","jwks_uri":%q}`, "http://"+r.Host, keys)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// A tenant runs one of two providers, and gets an administrator to open a link that starts a sign-in with it.
func TestProvidersDontGetEachOthersCodes(t *testing.T) {
	t.Parallel()
	company, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = company.Shutdown() })
	dir, lure, codes := t.TempDir(), make(chan *url.URL, 1), make(chan string, 1)
	c := cluster.Start(t, cluster.Site{NoAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "s"}, Master: fmt.Sprintf(`
authentication "basic" { credentials_file = %q }
authentication "oidc" {
  issuer             = %q
  client_id          = %q
  client_secret_file = %q
  scopes             = ["openid"]
}
authentication "oidc" {
  issuer    = %q
  client_id = "mezzo"
  prefix    = "tenant:"
}`, cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "s"}]}`),
		company.Issuer(), company.ClientID, cluster.Write(t, dir, "secret", company.ClientSecret), startThief(t, company.JWKSEndpoint(), lure, codes))})
	start := "http://" + c.Address + "/auth/oidc/start?next=/auth/session&provider="

	tenant := newBrowser()
	tenant.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	begun, _ := browse(t, tenant, start+"0")
	own, err := begun.Location()
	if err != nil {
		t.Fatal(err)
	}
	lure <- own
	company.QueueUser(&mockoidc.MockUser{Subject: "admin"})
	browse(t, newBrowser(), start+"1")
	callback := own.Query().Get("redirect_uri")
	if len(codes) > 0 {
		tenant.CheckRedirect = nil
		_, page := browse(t, tenant, callback+"?"+url.Values{"state": own.Query()["state"], "code": {<-codes}}.Encode())
		t.Errorf("the tenant's provider got the administrator's code, and signs in with it: %s", page)
	}

	if want := "http://" + c.Address + "/auth/oidc/callback/" + strings.TrimPrefix(company.Issuer(), "http://"); callback != want {
		t.Errorf("the redirect URL is %s, want %s", callback, want)
	}
	company.QueueUser(&mockoidc.MockUser{Subject: "admin"})
	if _, page := browse(t, newBrowser(), start+"0"); !strings.Contains(page, `"principal":"admin"`) {
		t.Errorf("an ordinary sign-in leads to: %s", page)
	}
}
