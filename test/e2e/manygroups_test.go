//go:build linux

package e2e

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func guid(n int) string { return fmt.Sprintf("%08x-170e-4a14-91b3-4b78e0739963", n) }

// entraUser is a user who belongs to the given number of groups, with claims like those of Microsoft Entra ID.
type entraUser struct {
	mockoidc.MockUser
	groups int
}

// Claims implements mockoidc.User. Above 200 groups, the token only says where to ask for them.
func (u *entraUser) Claims(_ []string, base *mockoidc.IDTokenClaims) (jwt.Claims, error) {
	claims := jwt.MapClaims{
		"iss": base.Issuer, "aud": base.Audience, "nonce": base.Nonce, "exp": time.Now().Add(time.Hour).Unix(), "sub": "alice",
		"aio": strings.Repeat("A", 250), "rh": strings.Repeat("r", 80), "name": "Alice Example", "preferred_username": "alice@example.com",
		"oid": guid(1000), "tid": guid(1001), "sid": guid(1002), "wids": []string{guid(1003)}, "uti": strings.Repeat("u", 22), "ver": "2.0",
	}
	if u.groups > 200 {
		maps.Copy(claims, jwt.MapClaims{
			"_claim_names":   map[string]string{"groups": "src1"},
			"_claim_sources": map[string]any{"src1": map[string]string{"endpoint": "http://127.0.0.1:1/getMemberObjects"}},
		})
		return claims, nil
	}
	var groups []string
	for n := range u.groups {
		groups = append(groups, guid(n+1))
	}
	claims["groups"] = groups
	return claims, nil
}

// Only the last of 200 groups gives access, so each way to sign in has to carry all of them.
func TestManyGroups(t *testing.T) {
	t.Parallel()
	provider, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = provider.Shutdown() })
	dir, policies, last := t.TempDir(), t.TempDir(), "entra:"+guid(200)
	cluster.Write(t, policies, "p.rego", fmt.Sprintf("package mezzo.authz\nallow if input.subject.principal == \"operator\"\nallow if %q in input.subject.groups", last))
	basic := fmt.Sprintf("authentication \"basic\" { credentials_file = %q }\n", cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "s"}]}`))
	c := cluster.Start(t, cluster.Site{
		Policies: policies, AgentAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "s"}, Agent: basic,
		Master: basic + fmt.Sprintf("authentication \"oidc\" {\nissuer = %q\nclient_id = %q\nclient_secret_file = %q\nscopes = [\"openid\"]\nprefix = \"entra:\"\n}",
			provider.Issuer(), provider.ClientID, cluster.Write(t, dir, "secret", provider.ClientSecret)),
	})
	jobs := c.NewJobs(fmt.Sprintf("team \"web\" {\nprincipal = \"operator\"\nsecret_file = %q\nmembers = [\"group:%s\"]\n}", cluster.Write(t, dir, "operator", "s"), last))
	jobs.Start()
	jobs.AwaitLog("msg=subscribed")
	var state struct{ Slaves []struct{ ID string } }
	if err := c.Get("/slaves", &state); err != nil {
		t.Fatal(err)
	}
	throughMaster := "/agents/" + state.Slaves[0].ID + "/flags"
	const overage = "the identity provider has left the groups out of the token"

	for groups, want := range map[int]int{199: http.StatusForbidden, 200: http.StatusOK, 201: http.StatusUnauthorized} {
		user := &entraUser{groups: groups}
		claims, _ := user.Claims(nil, &mockoidc.IDTokenClaims{RegisteredClaims: &jwt.RegisteredClaims{Issuer: provider.Issuer(), Audience: []string{provider.ClientID}}})
		token, _ := provider.Keypair.SignJWT(claims)
		for path, address := range map[string]string{"/flags": c.Address, throughMaster: c.Address, "/v1/jobs": jobs.Address} {
			r := cluster.Ask(t, http.MethodGet, address, path, "", nil, "Authorization", "Bearer "+token)
			if r.Status != want || groups > 200 && !strings.Contains(r.Body, overage) {
				t.Errorf("%d groups, %s with a token of %d bytes: %d %.300s", groups, path, len(token), r.Status, r.Body)
			}
		}

		provider.QueueUser(user)
		browser := newBrowser()
		browse(t, browser, "http://"+c.Address+"/auth/oidc/start?provider=0&next=/auth/session")
		if _, page := browse(t, browser, "http://"+c.Address+"/auth/session"); strings.Contains(page, overage) != (groups > 200) {
			t.Errorf("%d groups, the session: %.500s", groups, page)
		}
		for _, path := range []string{"/flags", throughMaster} {
			if r, page := browse(t, browser, "http://"+c.Address+path); r.StatusCode != want {
				t.Errorf("%d groups, %s in a browser: %d %.300s", groups, path, r.StatusCode, page)
			}
		}
	}
}
