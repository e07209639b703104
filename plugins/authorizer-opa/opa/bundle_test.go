package opa

import (
	"bytes"
	"compress/gzip"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/open-policy-agent/opa/v1/bundle"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/bundles"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/decisionlog"
	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/remote"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// bundleKey returns a private key, and a configuration that trusts it.
func bundleKey(t *testing.T) (string, *bundles.Config) {
	t.Helper()
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	private, _ := x509.MarshalECPrivateKey(key)
	public, _ := x509.MarshalPKIXPublicKey(key.Public())
	dir := t.TempDir()
	write(t, dir, "public", string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})))
	return string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private})), &bundles.Config{PublicKeyFile: dir + "/public", Algorithm: "ES256", Interval: time.Hour}
}

func module(path, rego string) bundle.ModuleFile {
	return bundle.ModuleFile{Path: path, URL: path, Raw: []byte("package mezzo.authz\n" + rego)}
}

// packed returns a bundle that allows one principal, with the code behind `opa build`. The changes come after the signature.
func packed(t *testing.T, key, principal string, changes ...func(*bundle.Bundle)) *[]byte {
	t.Helper()
	b := bundle.Bundle{
		Manifest: bundle.Manifest{Revision: "v1"}, Data: map[string]any{"who": principal},
		Modules: []bundle.ModuleFile{module("/a.rego", "allow if input.subject.principal == data.who"), module("/b.rego", "")},
	}
	if err := b.GenerateSignature(bundle.NewSigningConfig(key, "ES256", ""), "", false); err != nil {
		t.Fatal(err)
	}
	for _, change := range changes {
		change(&b)
	}
	var out bytes.Buffer
	if err := bundle.NewWriter(&out).DisableFormat(true).Write(b); err != nil {
		t.Fatal(err)
	}
	return new(out.Bytes())
}

func startWith(t *testing.T, dataDir string, c Config) *Authorizer {
	t.Helper()
	c.Package = "mezzo.authz"
	a, err := New(t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler), DataDir: dataDir}, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

func allows(t *testing.T, a *Authorizer, principal string) bool {
	t.Helper()
	return ask(t, a, authorizer.Subject{Principal: principal}, authorizer.RunTask).Decisions[0].Allowed
}

func TestBundleFromServer(t *testing.T) {
	t.Parallel()
	key, c := bundleKey(t)
	stranger, _ := bundleKey(t)
	var served atomic.Pointer[[]byte]
	served.Store(packed(t, key, "first"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(*served.Load())))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(*served.Load()))
	}))
	c.URL = server.URL
	dataDir := t.TempDir()
	a := startWith(t, dataDir, Config{Bundle: c})
	for name, bad := range map[string]*[]byte{
		"another key": packed(t, stranger, "evil"), "garbage": new([]byte("x")), "cut off": new((*packed(t, key, "evil"))[:200]),
		"unsigned": packed(t, key, "evil", func(b *bundle.Bundle) { b.Signatures = bundle.SignaturesConfig{} }),
		"changed":  packed(t, key, "first", func(b *bundle.Bundle) { b.Data["who"] = "evil" }),
		"added":    packed(t, key, "first", func(b *bundle.Bundle) { b.Modules = append(b.Modules, module("/c.rego", "allow := true")) }),
		"removed":  packed(t, key, "evil", func(b *bundle.Bundle) { b.Modules = b.Modules[:1] }),
	} {
		served.Store(bad)
		if a.reload(t.Context()); a.problem == "" || allows(t, a, "evil") || !allows(t, a, "first") {
			t.Errorf("%s: the bundle is used (problem %q)", name, a.problem)
		}
	}
	served.Store(packed(t, key, "second"))
	for range 2 {
		if a.reload(t.Context()); a.problem != "" || !allows(t, a, "second") {
			t.Errorf("a good bundle isn't used: %s", a.problem)
		}
	}
	server.Close()
	if next := startWith(t, dataDir, Config{Bundle: c}); next.problem == "" || !allows(t, next, "second") {
		t.Errorf("a start without the server: %q", next.problem)
	}
}

func TestBundleFromFolder(t *testing.T) {
	t.Parallel()
	key, c := bundleKey(t)
	c.Path, c.Interval = t.TempDir(), 10*time.Millisecond
	publish := func(principal string) {
		tar := exec.Command("tar", "-xzf", "-", "-C", c.Path)
		tar.Stdin = bytes.NewReader(*packed(t, key, principal))
		if out, err := tar.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	publish("first")
	a := startWith(t, t.TempDir(), Config{Bundle: c})
	write(t, c.Path, "data.json", `{"who": "evil"}`)
	_ = a.Revisions(t.Context(), authorizer.RevisionsRequest{}, func(r authorizer.Revision) error {
		switch {
		case allows(t, a, "evil"):
			t.Fatal("a changed file is used")
		case allows(t, a, "second"):
			return io.EOF
		case r.Problem != "":
			publish("second")
		}
		return nil
	})
}

// Before OPA 1.23, `opa sign --bundle policies` and tar made such an archive.
func TestBundleWithItsManifestInAFolder(t *testing.T) {
	t.Parallel()
	key, c := bundleKey(t)
	dir, rego := t.TempDir(), "package mezzo.authz\nallow if input.subject.principal == \"first\""
	if err := os.Mkdir(dir+"/policies", 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "policies/.manifest", "{}")
	write(t, dir, "policies/a.rego", rego)
	signed := func(name, content string) bundle.FileInfo {
		return bundle.NewFile(name, fmt.Sprintf("%x", sha256.Sum256([]byte(content))), "SHA-256")
	}
	files := []bundle.FileInfo{signed("policies/.manifest", "{}"), signed("policies/a.rego", rego)}
	token, err := bundle.GenerateSignedToken(files, bundle.NewSigningConfig(key, "ES256", ""), "")
	if err != nil {
		t.Fatal(err)
	}
	write(t, dir, ".signatures.json", fmt.Sprintf(`{"signatures": [%q]}`, token))
	c.Path = dir + "/bundle.tar.gz"
	if out, err := exec.Command("tar", "-czf", c.Path, "-C", dir, ".signatures.json", "policies").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if a := startWith(t, t.TempDir(), Config{Bundle: c}); !allows(t, a, "first") {
		t.Error("the bundle isn't used")
	}
}

func TestDecisionsReachServer(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	got := make(chan json.RawMessage, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var entries []json.RawMessage
		body, err := gzip.NewReader(r.Body)
		if calls.Add(1) == 1 || r.Header.Get("Authorization") != "Bearer abc" || err != nil || json.NewDecoder(body).Decode(&entries) != nil {
			w.WriteHeader(http.StatusBadGateway)
		}
		for _, e := range entries {
			got <- e
		}
	}))
	t.Cleanup(server.Close)
	dir := policyDir(t, `allow if input.object.user == "web"`)
	write(t, dir, "token", "abc\n")
	a := startWith(t, "", Config{Policies: dir, DecisionLog: &decisionlog.Config{
		Config: remote.Config{URL: server.URL, TokenFile: dir + "/token"}, OnlyDenied: true, Mask: []string{"/input/subject/claims/email"},
	}})
	ask(t, a, authorizer.Subject{Claims: map[string]string{"email": "private"}}, authorizer.RunTask, map[string]any{"user": "web"}, map[string]any{"user": "root"})
	if entry := string(<-got); !strings.Contains(entry, `"user":"root"`) || !strings.Contains(entry, `"allowed":false`) || strings.Contains(entry, "private") {
		t.Error(entry)
	}
}
