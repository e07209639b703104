//go:build linux

package e2e

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const signingKey = "0123456789abcdef0123456789abcdef"

// signInSite is a cluster that accepts secrets, tokens with a shared key, and the tokens of an OpenID Connect provider.
type signInSite struct {
	*cluster.Cluster
	provider *mockoidc.MockOIDC
}

func startSignInSite(t *testing.T) signInSite {
	t.Helper()
	provider, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = provider.Shutdown() })
	dir, policies := t.TempDir(), t.TempDir()
	cluster.Write(t, policies, "p.rego", `package mezzo.authz
allow if { some group in input.subject.groups; group in {"ops", "sso:ops"} }
allow if input.subject.claims.level == "7"`)
	basic := fmt.Sprintf("authentication \"basic\" { credentials_file = %q }\n",
		cluster.Write(t, dir, "credentials", `{"credentials": [{"principal": "operator", "secret": "s", "groups": ["ops"]}]}`))
	return signInSite{cluster.Start(t, cluster.Site{
		Policies: policies, AgentAuthorizer: true, Operator: cluster.Login{Principal: "operator", Secret: "s"}, Agent: basic,
		Master: basic + fmt.Sprintf(`authentication "jwt" { key_file = %q }
authentication "jwt" {
  jwks_url = %q
  issuer   = "ci"
  audience = "mezzo"
}
authentication "oidc" {
  issuer             = %q
  client_id          = %q
  client_secret_file = %q
  scopes             = ["openid", "groups"]
  prefix             = "sso:"
}`, cluster.Write(t, dir, "key", signingKey+"\n"), provider.JWKSEndpoint(), provider.Issuer(), provider.ClientID, cluster.Write(t, dir, "secret", provider.ClientSecret)),
	}), provider}
}

func sharedKeyToken(life time.Duration, claims jwt.MapClaims) string {
	claims["exp"] = time.Now().Add(life).Unix()
	text, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(signingKey))
	return text
}

// expect makes a request such as "GET /flags", and checks the status.
func (s signInSite) expect(t *testing.T, status int, request string, header ...string) cluster.Reply {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := cluster.Ask(t, method, s.Address, path, "", nil, header...)
	if r.Status != status {
		t.Errorf("%s with %q: %d %s, want %d", request, header, r.Status, r.Body, status)
	}
	return r
}

// stream subscribes a framework. The function that it returns waits for the end of the stream.
func (s signInSite) stream(t *testing.T, name, value string) (wait func(), _ error) {
	t.Helper()
	r, _ := http.NewRequest(http.MethodPost, "http://"+s.Address+"/api/v1/scheduler",
		strings.NewReader(`{"type":"SUBSCRIBE","subscribe":{"framework_info":{"name":"f","user":"nobody"}}}`))
	r.Header = http.Header{"Content-Type": {typeJSON}, name: {value}}
	resp, err := cluster.Client.Do(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, cluster.Refusal("SUBSCRIBE", resp)
	}
	return func() {
		defer resp.Body.Close()
		if events, err := io.ReadAll(resp.Body); os.IsTimeout(err) || strings.Contains(string(events), "ERROR") {
			t.Errorf("the stream doesn't end with its credentials: %s, %v", events, err)
		}
	}, nil
}

func TestSigningIn(t *testing.T) {
	t.Parallel()
	s := startSignInSite(t)
	t.Run("tokens", s.tokens)
	t.Run("commands", s.commands)
	t.Run("session", s.session)
	t.Run("provider", s.codeFlow)
	t.Run("expiry", func(t *testing.T) {
		cluster.Eventually(t, "a short token arrives in time", func() error {
			wait, err := s.stream(t, "Authorization", "Bearer "+sharedKeyToken(2*time.Second, jwt.MapClaims{"sub": "web", "groups": "ops"}))
			if err == nil {
				wait()
			}
			return err
		})
	})
	shown := s.expect(t, 200, "GET /flags", s.Site.Operator.Header()...).Body + s.Master.Output()
	if strings.Contains(shown, signingKey) || strings.Contains(shown, s.provider.ClientSecret) || strings.Contains(shown, "eyJhbGci") {
		t.Errorf("the flags or the log show a secret:\n%s", shown)
	}
}

func (s signInSite) tokens(t *testing.T) {
	claims := jwt.MapClaims{"sub": "job", "iss": "ci", "aud": "mezzo", "groups": "ops", "exp": time.Now().Add(time.Hour).Unix()}
	published, _ := s.provider.Keypair.SignJWT(claims)
	unsigned, _ := jwt.NewWithClaims(jwt.SigningMethodNone, claims).SignedString(jwt.UnsafeAllowNoneSignatureType)
	claims["iss"], claims["aud"] = s.provider.Issuer(), s.provider.ClientID
	identity, _ := s.provider.Keypair.SignJWT(claims)
	claims["aud"], claims["azp"] = []string{s.provider.ClientID, "shop"}, s.provider.ClientID
	shared, _ := s.provider.Keypair.SignJWT(claims)
	claims["azp"] = "shop"
	ofAnotherClient, _ := s.provider.Keypair.SignJWT(claims)
	claims["iss"], claims["aud"] = "ci", "mezzo"
	forAnyClient, _ := s.provider.Keypair.SignJWT(claims)
	for token, status := range map[string]int{
		published: 200, identity: 200, unsigned: 401, shared: 200, ofAnotherClient: 401, forAnyClient: 200,
		sharedKeyToken(time.Hour, jwt.MapClaims{"sub": "web", "groups": []string{"ops"}}): 200,
		sharedKeyToken(time.Hour, jwt.MapClaims{"sub": "web", "level": 7}):                200,
		sharedKeyToken(time.Hour, jwt.MapClaims{"sub": "web"}):                            403,
		sharedKeyToken(time.Hour, jwt.MapClaims{"level": 7}):                              401,
		sharedKeyToken(-time.Second, jwt.MapClaims{"sub": "web", "level": 7}):             401,
	} {
		r := s.expect(t, status, "GET /flags", "Authorization", "Bearer "+token)
		if got := r.Header.Get("WWW-Authenticate"); status == 401 && !strings.Contains(got, `error="invalid_token"`) {
			t.Errorf("the challenge is %q", got)
		}
	}
	if got := s.expect(t, 401, "GET /flags").Header.Get("WWW-Authenticate"); got != `Basic realm="mesos-master-readonly", Bearer realm="mesos-master-readonly"` {
		t.Errorf("the challenge is %q", got)
	}
}

// The agent knows no tokens, and its authorizer needs the user's group to run the task and to show its output.
func (s signInSite) commands(t *testing.T) {
	file := cluster.Write(t, t.TempDir(), "token", sharedKeyToken(time.Hour, jwt.MapClaims{"sub": "web", "groups": "ops"})+"\n")
	for says, command := range map[string][]string{
		"ops": {"whoami"}, "reserved": {"reserve", "S0", "cpus:1", "--role", "db"}, "42": {"run", "--", "echo $((6*7))"},
	} {
		if r := s.MezzoAs(cluster.Login{}, append([]string{"--token-file", file}, command...)...); r.Status != 0 || !strings.Contains(r.Stdout, says) {
			t.Errorf("%s: %s", command, r)
		}
	}
}

func (s signInSite) session(t *testing.T) {
	s.expect(t, 401, "POST /auth/session", cluster.Login{Principal: "operator", Secret: "wrong"}.Header()...)
	s.expect(t, 403, "POST /auth/session", append(s.Site.Operator.Header(), "Origin", "http://evil.example")...)
	r := s.expect(t, 200, "POST /auth/session", s.Site.Operator.Header()...)
	cookie, attributes, _ := strings.Cut(r.Header.Get("Set-Cookie"), ";")
	if !strings.Contains(attributes, "HttpOnly; SameSite=Strict") || r.Header.Get("X-Frame-Options") != "DENY" {
		t.Errorf("the header is %v", r.Header)
	}
	s.expect(t, 200, "GET /flags", "Cookie", cookie, "Sec-Fetch-Site", "same-origin")
	s.expect(t, 401, "GET /flags", "Cookie", cookie+"A")
	s.expect(t, 401, "POST /auth/session", "Cookie", cookie)
	for _, request := range []string{"GET /state?jsonp=steal", "POST /teardown", "DELETE /auth/session"} {
		s.expect(t, 403, request, "Cookie", cookie, "Sec-Fetch-Site", "same-site")
		s.expect(t, 403, request, "Cookie", cookie, "Origin", "http://127.0.0.1:31000")
	}
	s.expect(t, 403, "GET /state?jsonp=steal", "Cookie", cookie) // without TLS, browsers may not say who asks
	wait, err := s.stream(t, "Cookie", cookie)
	if err != nil {
		t.Fatal(err)
	}
	s.expect(t, 204, "DELETE /auth/session", "Cookie", cookie)
	wait()
	if r := s.expect(t, 401, "GET /flags", "Cookie", cookie, "Sec-Fetch-Dest", "empty"); strings.Contains(r.Header.Get("WWW-Authenticate"), "Basic") {
		t.Error("the browser would open its own dialog")
	}
}

// visit signs in with the provider. It changes the parameter forged on the way there, and returns the last page.
func (s signInSite) visit(t *testing.T, next, forged string) (*url.URL, string) {
	t.Helper()
	s.provider.QueueUser(&mockoidc.MockUser{Subject: "web", Groups: []string{"ops"}})
	browser := newBrowser()
	browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		if query := r.URL.Query(); query.Has(forged) {
			query.Set(forged, "forged")
			r.URL.RawQuery = query.Encode()
		}
		return nil
	}
	resp, page := browse(t, browser, "http://"+s.Address+"/auth/oidc/start?provider=0&next="+url.QueryEscape(cmp.Or(next, "/auth/session")))
	return resp.Request.URL, page
}

func (s signInSite) codeFlow(t *testing.T) {
	if at, page := s.visit(t, "", ""); !strings.Contains(page, `"principal":"sso:web","groups":["sso:ops"]`) {
		t.Errorf("%s: %s", at, page)
	}
	for _, forged := range []string{"state", "nonce", "code_challenge", "code"} {
		if at, _ := s.visit(t, "", forged); !at.Query().Has("signin_error") {
			t.Errorf("a forged %s leads to %s", forged, at)
		}
	}
	for _, next := range []string{"//127.0.0.1:1", "http://127.0.0.1:1", `/\127.0.0.1:1`, "/\t/127.0.0.1:1"} {
		if at, _ := s.visit(t, next, ""); at.String() != "http://"+s.Address+"/" {
			t.Errorf("%q leads to %s", next, at)
		}
	}
}

func TestClientCertificates(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for ca, name := range map[string]string{"machines": "127.0.0.1", "people": "operator", "strangers": "operator"} {
		if _, err := hosttest.InitCA(dir+"/"+ca, []hosttest.CertificateMachine{{name}, {"revoked"}}, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	revoked, err := tls.LoadX509KeyPair(dir+"/people/revoked/cert.pem", dir+"/people/revoked/key.pem")
	if err != nil {
		t.Fatal(err)
	}
	for _, required := range []bool{false, true} {
		c := cluster.New(t, cluster.Site{NoAuthorizer: true, Master: fmt.Sprintf(`tls {
  cert_file = "%[1]s/machines/127.0.0.1/cert.pem"
  key_file  = "%[1]s/machines/127.0.0.1/key.pem"
  ca_file   = "%[1]s/machines/ca.pem"
  require_client_certificate = %[2]v
}
authentication "certificate" {
  ca_file         = "%[1]s/people/ca.pem"
  revoked_serials = ["bad", "00:%[3]X"]
}`, dir, required, revoked.Leaf.SerialNumber)})
		shared := cluster.Write(t, dir, "shared.hcl", strings.Replace(c.MasterConfig(), "/people/", "/machines/", 1))
		if r := c.Mezzo("config", "validate", shared); !strings.Contains(r.Stdout+r.Stderr, "cluster's own CA") {
			t.Errorf("no warning about a shared CA: %s", r)
		}
		t.Cleanup(c.Stop)
		c.Master.Start()
		as := func(who string) cluster.Result {
			return c.Mezzo("whoami", "--ca-file", dir+"/machines/ca.pem", "--cert-file", dir+who+"/cert.pem", "--key-file", dir+who+"/key.pem")
		}
		cluster.Eventually(t, "the certificate is accepted", func() error {
			if r := as("/people/operator"); !strings.Contains(r.Stdout, "operator") {
				return fmt.Errorf("%s", r)
			}
			return nil
		})
		for _, who := range []string{"/machines/127.0.0.1", "/strangers/operator", "/people/revoked"} {
			if r := as(who); r.Status == 0 {
				t.Errorf("%s: %s", who, r)
			}
		}
		if r := c.Mezzo("whoami", "--ca-file", dir+"/machines/ca.pem"); r.Status == 0 || strings.Contains(r.Stderr, "credentials are required") == required {
			t.Errorf("without a certificate (required: %v): %s", required, r)
		}
	}
}
