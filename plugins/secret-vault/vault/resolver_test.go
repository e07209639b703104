package vault

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

const (
	identity   = "header.claims.proof"
	vaultToken = "hvs.session"
	loginRoute = "PUT /v1/auth/jwt/login"
	readRoute  = "GET /v1/secret/data/web/db"
	leaveRoute = "PUT /v1/auth/token/revoke-self"
)

// fakeVault records what the plugin sends, and gives answers that a real Vault can't be made to give. TestVault in test/jobs
// uses a real Vault.
type fakeVault struct {
	routes map[string]http.HandlerFunc

	mu       sync.Mutex
	requests []string
}

func reply(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func hang(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // the server only notices that the client has left after the body has been read
	<-r.Context().Done()
}

func newFakeVault() *fakeVault {
	return &fakeVault{routes: map[string]http.HandlerFunc{
		loginRoute: reply(200, `{"auth": {"client_token": "`+vaultToken+`"}}`),
		readRoute:  reply(200, `{"data": {"data": {"password": "hunter2", "port": 5432}}}`),
		leaveRoute: reply(204, ""),
	}}
}

func (v *fakeVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	route, request := r.Method+" "+r.URL.Path, []string{r.Method, r.URL.Path}
	for _, header := range []string{"X-Vault-Token", "X-Vault-Namespace", "X-Vault-Wrap-Ttl"} {
		request = append(request, r.Header.Values(header)...)
	}
	v.mu.Lock()
	v.requests = append(v.requests, strings.Join(request, " "))
	v.mu.Unlock()
	if handle := v.routes[route]; handle != nil {
		handle(w, r)
		return
	}
	reply(404, `{"errors": []}`)(w, r)
}

func (v *fakeVault) wantRequests(t *testing.T, want ...string) {
	t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	if !slices.Equal(v.requests, want) {
		t.Errorf("Vault got %q, want %q", v.requests, want)
	}
}

func defaults(address string) Config {
	return Config{Address: address, Audience: "vault", AuthPath: "jwt", Role: "mezzo", Mount: "secret", KVVersion: 2, RequestTimeout: time.Minute}
}

func (v *fakeVault) start(t *testing.T) Config {
	server := httptest.NewServer(v)
	t.Cleanup(server.Close)
	return defaults(server.URL)
}

// resolve reads a secret with a new Resolver. It also checks that neither the error nor the log contains a token or the secret.
func resolve(ctx context.Context, t *testing.T, c Config, name, key string) (string, error) {
	t.Helper()
	var logged bytes.Buffer
	r, err := New(ctx, sdk.Host{Logger: slog.New(slog.NewTextHandler(&logged, nil))}, c)
	if err != nil {
		t.Fatal(err)
	}
	value, err := r.Resolve(ctx, secret.ResolveRequest{Name: name, Key: key, Token: identity})
	for _, private := range []string{identity, vaultToken, "hunter2"} {
		if said := fmt.Sprint(err, &logged); strings.Contains(said, private) {
			t.Errorf("%s appears in: %s", private, said)
		}
	}
	return string(value), err
}

func TestOnlyTheTasksTokenIsUsed(t *testing.T) {
	for name, value := range map[string]string{"TOKEN": "root", "NAMESPACE": "other", "WRAP_TTL": "1m", "CACERT": "/missing", "HEADERS": "{"} {
		t.Setenv("VAULT_"+name, value)
	}
	v := newFakeVault()
	if value, err := resolve(t.Context(), t, v.start(t), "web/db", "password"); err != nil || value != "hunter2" {
		t.Errorf("got %q, %v", value, err)
	}
	v.wantRequests(t, loginRoute, readRoute+" "+vaultToken, leaveRoute+" "+vaultToken)
}

func TestNamespaceAndVersion1(t *testing.T) {
	t.Parallel()
	v := newFakeVault()
	v.routes["PUT /v1/auth/tasks/login"] = reply(200, `{"auth": {"client_token": "hvb.batch"}}`)
	v.routes["GET /v1/old/kv/web/db"] = reply(200, `{"data": {"password": "hunter2"}}`)
	c := v.start(t)
	c.Namespace, c.AuthPath, c.Mount, c.KVVersion = "eng/", "tasks/", "old/kv/", 1
	if value, err := resolve(t.Context(), t, c, "web/db", ""); err != nil || value != "hunter2" {
		t.Errorf("got %q, %v", value, err)
	}
	v.wantRequests(t, "PUT /v1/auth/tasks/login eng", "GET /v1/old/kv/web/db hvb.batch eng")
}

func TestFields(t *testing.T) {
	t.Parallel()
	c := newFakeVault().start(t)
	for key, want := range map[string]string{"port": "5432", "": "has 2 fields; choose one", "user": `has no field "user"`} {
		if value, err := resolve(t.Context(), t, c, "web/db", key); !strings.Contains(fmt.Sprint(value, err), want) {
			t.Errorf("key %q: got %q, %v, want %s", key, value, err, want)
		}
	}
}

func TestNamesStayBelowTheMount(t *testing.T) {
	t.Parallel()
	v := newFakeVault()
	c := v.start(t)
	for _, name := range []string{"", ".", "../../sys/seal-status", "web/../../metadata/web", "/sys/health", "web//db", "web/", "%2e%2e/sys", `..\sys`, "web?list=true", "a\nb"} {
		if _, err := resolve(t.Context(), t, c, name, ""); sdk.CodeOf(err) != sdk.InvalidArgument {
			t.Errorf("%q: got %v", name, err)
		}
	}
	v.wantRequests(t)
}

func TestFailures(t *testing.T) {
	t.Parallel()
	const hidden = "no secret at secret/data/web/db, or its policy"
	for name, c := range map[string]struct {
		route   string
		handler http.HandlerFunc
		timeout time.Duration
		code    sdk.Code
		says    string
	}{
		"sealed":       {route: loginRoute, handler: reply(503, `{"errors": ["Vault is sealed"]}`), code: sdk.Unavailable, says: "is sealed"},
		"slow":         {route: loginRoute, handler: hang, timeout: 50 * time.Millisecond, code: sdk.DeadlineExceeded, says: "didn't answer within 50ms"},
		"rate limit":   {route: readRoute, handler: reply(429, `{"errors": ["quota of `+vaultToken+`"]}`), code: sdk.Unavailable, says: "429: quota of (token)"},
		"no keys":      {route: loginRoute, handler: reply(400, `{"errors": ["error verifying token signature"]}`), code: sdk.Unavailable, says: "reach the masters"},
		"wrong role":   {route: loginRoute, handler: reply(400, `{"errors": ["no role for `+identity+`"]}`), code: sdk.FailedPrecondition, says: "no role for (token)"},
		"no token":     {route: loginRoute, handler: reply(200, `{}`), code: sdk.FailedPrecondition, says: "without a token"},
		"proxy's page": {route: readRoute, handler: reply(502, "<p>hunter2"), code: sdk.Unavailable, says: "502: Bad Gateway"},
		"garbled":      {route: readRoute, handler: reply(200, "hunter2"), code: sdk.Unavailable, says: "can't use"},
		"forbidden":    {route: readRoute, handler: reply(403, `{"errors": ["permission denied"]}`), code: sdk.NotFound, says: hidden},
		"missing":      {route: readRoute, code: sdk.NotFound, says: hidden},
		"deleted":      {route: readRoute, handler: reply(404, `{"data": {"data": null, "metadata": {"version": 2}}}`), code: sdk.NotFound, says: hidden},
		"too large":    {route: readRoute, handler: reply(200, `{"data": {"data": {"password": "`+strings.Repeat("x", secret.MaxValue+1)+`"}}}`), code: sdk.ResourceExhausted, says: "the limit"},
		"can't revoke": {route: leaveRoute, handler: reply(403, `{"errors": ["`+vaultToken+` may not"]}`), says: "hunter2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := newFakeVault()
			v.routes[c.route] = c.handler
			config := v.start(t)
			config.RequestTimeout = cmp.Or(c.timeout, config.RequestTimeout)
			value, err := resolve(t.Context(), t, config, "web/db", "password")
			if sdk.CodeOf(err) != c.code || !strings.Contains(fmt.Sprint(value, err), c.says) {
				t.Errorf("got %q and %v (%s), want %q (%s)", value, err, sdk.CodeOf(err), c.says, c.code)
			}
			if c.route != loginRoute {
				v.wantRequests(t, loginRoute, readRoute+" "+vaultToken, leaveRoute+" "+vaultToken)
			}
		})
	}
}

func TestTokenIsRevokedIfTheAgentGivesUp(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	v := newFakeVault()
	v.routes[readRoute] = func(w http.ResponseWriter, r *http.Request) {
		cancel()
		hang(w, r)
	}
	if _, err := resolve(ctx, t, v.start(t), "web/db", "password"); err == nil {
		t.Error("the canceled request succeeded")
	}
	v.wantRequests(t, loginRoute, readRoute+" "+vaultToken, leaveRoute+" "+vaultToken)
}

func TestCAFile(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(newFakeVault())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	c := defaults(server.URL)
	if _, err := resolve(t.Context(), t, c, "web/db", "password"); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "ca_file") {
		t.Errorf("without the authority: got %v", err)
	}
	c.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	text := "\ufeff" + strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), "\n", "\r\n")
	if err := os.WriteFile(c.CAFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if value, err := resolve(t.Context(), t, c, "web/db", "password"); err != nil || value != "hunter2" {
		t.Errorf("with the authority: got %q, %v", value, err)
	}
}

func TestBadSettings(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Config){
		"address: must be a URL":     func(c *Config) { c.Address = "vault.invalid:8200" },
		"address: must not have":     func(c *Config) { c.Address = "https://me:secret@vault.invalid" },
		"or set insecure = true":     func(c *Config) { c.Address = "http://vault.invalid" },
		"mount: must be a path":      func(c *Config) { c.Mount = "/" },
		"auth_path: must be a path":  func(c *Config) { c.AuthPath = "../sys" },
		"kv_version: must be 1 or 2": func(c *Config) { c.KVVersion = 3 },
		"no PEM certificate":         func(c *Config) { c.CAFile = os.DevNull },
	} {
		c := defaults("https://vault.invalid")
		change(&c)
		if _, err := New(t.Context(), sdk.Host{}, c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
