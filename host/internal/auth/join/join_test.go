package join

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// master is an HTTPS server for an Authority. Each restart replaces the Authority.
type master struct {
	atomic.Pointer[Authority]
	t      *testing.T
	server *httptest.Server
}

func newMaster(t *testing.T) *master {
	m := &master{t: t}
	m.server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := m.Load().Serve(w, r, auth.NewAuditor(quiet)); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(m.server.Close)
	m.restart("a", Config{})
	return m
}

// restart restarts the master with one join key for each of the given letters.
func (m *master) restart(letters string, c Config) {
	keys := ""
	for _, letter := range letters {
		keys += strings.Repeat(string(letter), minKey) + "\r\n"
	}
	c.KeyFile, c.ClusterCAs = filepath.Join(m.t.TempDir(), "key"), []*x509.Certificate{m.server.Certificate()}
	if c.Lifetime == 0 {
		c.Lifetime = time.Hour
	}
	if err := os.WriteFile(c.KeyFile, []byte(keys), 0o600); err != nil {
		m.t.Fatal(err)
	}
	m.Store(must(Open(c)))
}

func (m *master) token(ttl time.Duration) *Token { return must(m.Load().NewToken(time.Now().Add(ttl))) }

func (m *master) agent(token *Token) *Agent {
	dir := m.t.TempDir()
	return &Agent{
		Store: Store{File: filepath.Join(dir, "own"), CAFile: filepath.Join(dir, "ca")},
		Token: token.Text, Masters: []string{m.server.Listener.Addr().String()},
	}
}

func refused(t *testing.T, a *Agent, want string) {
	t.Helper()
	before, _ := os.ReadFile(a.Store.File)
	_, err := a.Obtain(t.Context())
	if err == nil || !strings.Contains(err.Error(), want) || errors.As(err, &temporaryError{}) {
		t.Errorf("got %v, want a final error with %q", err, want)
	}
	if after, _ := os.ReadFile(a.Store.File); !bytes.Equal(before, after) {
		t.Error("the certificate has changed")
	}
}

func TestChangedTokensAreRefused(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	text := m.token(time.Hour).Text
	for i := range text {
		if _, err := parseToken(text[:i]); err == nil {
			t.Fatalf("the first %d bytes pass as a token", i)
		}
		changed := []byte(text)
		changed[i] ^= 1
		if id, err := m.Load().checkToken(string(changed)); err == nil || id != "" {
			t.Fatalf("byte %d can be changed", i)
		}
	}
	if got := must(parseToken(text[:76] + "\r\n" + text[76:] + "\r\n")); got.Text != text {
		t.Errorf("a token with line breaks becomes %q", got.Text)
	}
}

func TestRequestChoosesNothing(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	post := func(req request) (int, response) {
		w, resp := httptest.NewRecorder(), response{}
		m.server.Config.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, Path, bytes.NewReader(must(json.Marshal(req)))))
		_ = json.Unmarshal(w.Body.Bytes(), &resp)
		return w.Code, resp
	}
	victim, token := must(m.agent(m.token(time.Hour)).Obtain(t.Context())), m.token(time.Hour).Text
	wish := &x509.CertificateRequest{
		Subject:  pkix.Name{CommonName: victim.Subject.CommonName, Organization: []string{"admins"}},
		DNSNames: []string{"master1"}, IPAddresses: []net.IP{{127, 0, 0, 1}},
	}
	csrFor := func(curve elliptic.Curve) []byte {
		return must(x509.CreateCertificateRequest(rand.Reader, wish, must(ecdsa.GenerateKey(curve, rand.Reader))))
	}
	csr := csrFor(elliptic.P256())
	_, resp := post(request{Token: token, CSR: csr, Certificate: victim.Raw})
	got := must(x509.ParseCertificate(resp.Certificate))
	name := got.Subject.CommonName
	if name == victim.Subject.CommonName || got.IsCA || fmt.Sprint(got.DNSNames, got.IPAddresses, got.Subject.Organization) != "["+name+"] [] []" {
		t.Errorf("got a certificate for %v, %v and %v", got.Subject, got.DNSNames, got.IPAddresses)
	}
	stolen := bytes.Replace(csr, got.RawSubjectPublicKeyInfo, victim.RawSubjectPublicKeyInfo, 1)
	for name, c := range map[string]struct {
		request
		want int
	}{
		"nothing":               {request{CSR: csr}, http.StatusForbidden},
		"another's certificate": {request{CSR: csr, Certificate: victim.Raw}, http.StatusForbidden},
		"another's key":         {request{CSR: stolen, Certificate: victim.Raw, Token: token}, http.StatusBadRequest},
		"costly key":            {request{CSR: csrFor(elliptic.P521()), Token: token}, http.StatusBadRequest},
		"too long":              {request{CSR: csr, Token: token + strings.Repeat(" ", maxMessage)}, http.StatusRequestEntityTooLarge},
	} {
		if status, _ := post(c.request); status != c.want {
			t.Errorf("%s: status %d, want %d", name, status, c.want)
		}
	}
}

// Only the join keys survive a restart, so each restart also tests a switch to a different master.
func TestNameOutlastsTokensAndKeys(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	token, ca := m.token(time.Hour), m.Load().CAs()[0]
	a, late := m.agent(token), m.agent(token)
	name := must(a.Obtain(t.Context())).Subject.CommonName
	renews := func() {
		t.Helper()
		got := must(a.Obtain(t.Context()))
		if got.Subject.CommonName != name || got.CheckSignatureFrom(m.Load().CAs()[0]) != nil {
			t.Fatalf("got a certificate for %v from %v", got.Subject, got.Issuer)
		}
	}
	m.restart("ba", Config{RevokedTokens: []string{token.ID}})
	if !ca.Equal(m.Load().CAs()[1]) {
		t.Error("masters derive different CAs from one key")
	}
	refused(t, late, "has been revoked")
	renews()
	m.restart("b", Config{Lifetime: -time.Minute})
	refused(t, late, "its key was removed")
	renews()
	m.restart("b", Config{})
	a.Token = m.token(-time.Minute).Text
	refused(t, a, "certificate expired")
	if a.Check() == nil {
		t.Error("Check misses that both have expired")
	}
	token = m.token(time.Hour)
	a.Token = token.Text
	renews()
	for _, entry := range []string{name, token.ID} {
		m.restart("b", Config{RevokedAgents: []string{entry}})
		refused(t, a, "revoked_agents")
	}
	m.restart("c", Config{})
	refused(t, a, "has signed a certificate")
}

func TestRenewsInTheBackground(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	m.restart("a", Config{Lifetime: 2 * time.Second})
	a, conf := m.agent(m.token(time.Hour)), &tls.Config{}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := a.Start(ctx, quiet); err != nil {
		t.Fatal(err)
	}
	a.Store.Follow(conf)
	m.restart("a", Config{})
	for time.Until(must(conf.GetCertificate(nil)).Leaf.NotAfter) < time.Minute {
		select {
		case <-ctx.Done():
			t.Fatal("the certificate wasn't renewed")
		case <-time.After(20 * time.Millisecond):
		}
	}
}
