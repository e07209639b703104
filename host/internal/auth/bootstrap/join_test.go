//go:build linux

package bootstrap

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
)

// joinAll joins the given number of machines concurrently, and returns the machines that succeeded.
func joinAll(t *testing.T, token *Token, machines int) (joined []Machine) {
	var mu sync.Mutex
	var all sync.WaitGroup
	for range machines {
		m := newMachine(t)
		all.Go(func() {
			if _, err := Join(t.Context(), token, m); err != nil {
				wantError(t, err, "is used up")
				return
			}
			mu.Lock()
			defer mu.Unlock()
			joined = append(joined, m)
		})
	}
	all.Wait()
	return joined
}

func TestUsesAreCounted(t *testing.T) {
	t.Parallel()
	m, ctx := found(t, "720h"), t.Context()
	token := m.token(join.AgentRole, 5, time.Hour)
	unused := newMachine(t)
	for range 6 {
		must(Try(ctx, token, unused))
	}
	if files := must(os.ReadDir(filepath.Dir(unused.WorkDir))); len(files) > 0 {
		t.Errorf("a dry run has written %v", files)
	}
	joined := joinAll(t, token, 30)
	if list := must(ListTokens(ctx, m.client())); len(joined) != 5 || list[0].State != UsedUp || len(list[0].UsedBy) != 5 {
		t.Fatalf("%d machines have joined, and the list is %+v", len(joined), list)
	}
	_, err := Try(ctx, token, unused)
	wantError(t, err, "is used up")

	before := must(m.client().Get(ctx, join.TokensKey))
	name := nameOf(must(joined[0].readAgentKey()))
	check(t, os.Rename(store(joined[0].WorkDir).File, joined[0].pendingKey())) // as if the answer had never arrived
	must(Try(ctx, token, joined[0]))
	if again := must(Join(ctx, token, joined[0])); again.Name != name || !slices.Equal(again.Masters, []string{m.http}) {
		t.Errorf("%s joins again as %+v", name, again)
	}
	if after := must(m.client().Get(ctx, join.TokensKey)); after.Version != before.Version {
		t.Error("a repeated join has changed the tokens")
	}
	if files := must(os.ReadDir(joined[0].WorkDir)); len(files) != 2 || bytes.Contains(before.Data, base64.StdEncoding.AppendEncode(nil, token.secret)) {
		t.Errorf("the machine has %v, and the masters have %s", files, before.Data)
	}
}

func TestUnlimitedTokenWritesNothing(t *testing.T) {
	t.Parallel()
	m := found(t, "720h")
	token := m.token(join.AgentRole, join.Unlimited, time.Hour)
	before := must(m.client().Get(t.Context(), join.TokensKey))
	if joined := joinAll(t, token, 200); len(joined) != 200 {
		t.Errorf("%d machines have joined", len(joined))
	}
	if after := must(m.client().Get(t.Context(), join.TokensKey)); after.Version != before.Version {
		t.Error("the tokens have changed")
	}
}

func TestBadTokens(t *testing.T) {
	t.Parallel()
	m, other, ctx := found(t, "720h"), found(t, "720h"), t.Context()
	changed := func(change func(*Token)) *Token {
		token := m.token(join.AgentRole, 1, time.Hour)
		change(token)
		return token
	}
	expired := m.token(join.AgentRole, 1, time.Second)
	time.Sleep(time.Second)
	for want, token := range map[string]*Token{
		"doesn't know this token": changed(func(token *Token) { token.secret = random(secretSize) }),
		"has been revoked":        changed(func(token *Token) { must(RevokeToken(ctx, m.client(), token.String())) }),
		"for another cluster":     changed(func(token *Token) { token.Masters = []string{other.http} }),
		"it's unreachable":        changed(func(token *Token) { token.Masters = []string{newMaster(t, "720h").http} }),
		"expired at":              expired,
	} {
		machine := newMachine(t)
		_, err := Try(ctx, token, machine)
		wantError(t, err, want)
		_, err = Join(ctx, token, machine)
		wantError(t, err, want)
	}
	_, err := Join(ctx, m.token(join.AgentRole, 1, time.Hour), Machine{WorkDir: other.WorkDir})
	wantError(t, err, "belongs to another cluster")
	_, err = RevokeToken(ctx, m.client(), "0123456789ab")
	wantError(t, err, "has no token")
	must(Join(ctx, changed(func(token *Token) { token.Masters = []string{newMaster(t, "720h").http, other.http, m.http} }), newMachine(t)))
}

// standIn starts a fake master that serves the cluster's CA, but with a different certificate or a skewed clock. It returns
// a token that points to the fake master. The test fails if a client sends the token there.
func standIn(t *testing.T, m *master, certFile, keyFile string, skew time.Duration) *Token {
	ca := must(tlsconfig.ReadCAs(m.files().CA))[0]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Error("the token was sent")
		}
		w.Header().Set("Date", time.Now().Add(skew).UTC().Format(http.TimeFormat))
		_ = json.NewEncoder(w).Encode(join.Cluster{CAs: ca.Raw})
	}))
	check(t, server.Listener.Close())
	server.Listener = must(new(net.ListenConfig).Listen(t.Context(), "tcp", m.Hosts[0]+":0"))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(certFile, keyFile))}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	token := m.token(join.AgentRole, 1, time.Hour)
	token.Masters = []string{server.Listener.Addr().String()}
	return token
}

func TestMasterIsVerifiedFirst(t *testing.T) {
	t.Parallel()
	m := found(t, "720h")
	stranger := newMachine(t)
	stranger.Hosts = m.Hosts
	must(Found(stranger))
	agent := store(m.WorkDir).File
	for _, c := range []struct {
		token *Token
		want  string
	}{
		{standIn(t, m, stranger.files().Cert, stranger.files().Key, 0), "isn't valid for the CA in the token"},
		{standIn(t, m, agent, agent, 0), "isn't valid for the CA in the token"},
		{standIn(t, m, m.files().Cert, m.files().Key, 3*time.Hour), "behind that of the master"},
		{standIn(t, m, m.files().Cert, m.files().Key, -10*time.Minute), "ahead of that of the master"},
	} {
		_, err := Join(t.Context(), c.token, newMachine(t))
		wantError(t, err, c.want)
	}
}

func TestOnlyAMasterTokenGetsTheKey(t *testing.T) {
	t.Parallel()
	m, ctx := found(t, "720h"), t.Context()
	next := newMachine(t)
	next.Hosts = []string{"10.0.0.2", "second"}

	forged := m.token(join.AgentRole, 1, time.Hour)
	forged.Role = join.MasterRole
	var e join.Enrollment
	key := must(newKey())
	check(t, must(discover(ctx, forged)).post(ctx, join.EnrollPath, must(next.application(forged, key, key)), &e))
	cas := must(tlsconfig.ReadCAs(m.files().CA))
	roots := certificate.SignedBy(cas).CAs()
	if _, err := must(x509.ParseCertificate(e.Certificate)).Verify(x509.VerifyOptions{Roots: roots}); err == nil || e.ClusterKey != nil || e.MasterChain != nil {
		t.Errorf("an agent's token gets %+v", e)
	}

	token := m.token(join.MasterRole, 1, time.Hour)
	check(t, os.WriteFile(next.KeyFile, []byte("another cluster's"), 0o600))
	_, err := Join(ctx, token, next)
	wantError(t, err, "key of another cluster")
	check(t, os.Remove(next.KeyFile))
	must(Join(ctx, token, next))
	if !bytes.Equal(must(os.ReadFile(next.KeyFile)), must(os.ReadFile(m.KeyFile))) {
		t.Error("the masters have different keys")
	}
	for _, p := range certificate.Check(next.files(), certificate.Use{Hosts: next.Hosts, Mutual: true}, time.Now().Add(-time.Minute)) {
		t.Errorf("%s: %v", p.File, p.Err)
	}
	_, err = Join(ctx, token, newMaster(t, "720h").Machine)
	wantError(t, err, "is used up")
	if shown := must(clusterca.Fetch(ctx, m.http)); !clusterca.Matches(shown, token.Fingerprint) || shown.NotAfter.Before(time.Now().AddDate(99, 0, 0)) {
		t.Errorf("the master shows the CA %s, which expires at %s", shown.Subject, shown.NotAfter)
	}
}

func TestOnlyItsOwnerCanRevokeACertificate(t *testing.T) {
	t.Parallel()
	m := found(t, "720h")
	s := must(discover(t.Context(), m.token(join.AgentRole, 1, time.Hour)))
	d := join.Departure{Certificate: agentCertificate(m.Machine).Raw, CSR: must(request(must(newKey())))}
	wantError(t, s.post(t.Context(), join.LeavePath, d, &struct{}{}), "has signed a certificate for this agent")
	if d := must(m.client().Get(t.Context(), join.RevokedKey)); d.Version != 0 {
		t.Errorf("revoked: %s", d.Data)
	}
}

func agentCertificate(m Machine) *x509.Certificate {
	file := store(m.WorkDir).File
	return must(tls.LoadX509KeyPair(file, file)).Leaf
}
