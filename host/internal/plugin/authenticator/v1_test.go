package authenticator

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	contract "github.com/mezzo-cluster/mezzo/sdk/authenticator"
)

var testPlugin string

func TestMain(m *testing.M) { testbinary.Main(m, &testPlugin) }

func start(t *testing.T, mode string) (*Client, *plugin.Host) {
	t.Helper()
	h := plugin.New(plugin.Options{
		RuntimeDir: filepath.Join(testbinary.ShortDir(t), "run"), DataDir: testbinary.ShortDir(t), Logger: slog.New(slog.DiscardHandler),
	})
	s := plugin.Spec{Kind: "authenticator", Name: "test", Binary: testbinary.As(t, testPlugin, "authenticator", mode)}
	if err := h.Start(t.Context(), []plugin.Spec{s}, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Stop)
	return New(h.Of("authenticator")[0]), h
}

func request(name, value string) *http.Request {
	return &http.Request{Header: http.Header{name: {value}}, RemoteAddr: "192.0.2.1:1"}
}

// The plugin sees only its own credentials. Those that it accepts are remembered until it's replaced.
func TestWhatThePluginIsAsked(t *testing.T) {
	t.Parallel()
	c, h := start(t, "good")
	expect := func(name, value, want string, calls uint64) {
		t.Helper()
		got, err := c.Authenticate(request(name, value))
		if rpc := c.plugin.Status().RPCs[0]; err != nil || got.Principal+got.Rejected != want || rpc.Count != calls {
			t.Errorf("%s %q: got %+v, %v after %+v; want %q after %d calls", name, value, got, err, rpc, want, calls)
		}
	}
	expect("Authorization", "test none", "tester", 1)
	expect("X-Test", "none", "tester", 1)
	expect("Authorization", "Basic none", "", 1)
	expect("X-Test", "\xff", "", 1)
	expect("X-Test", "guess", "wrong", 2)
	if err := h.Reload(t.Context(), c.plugin.Spec()); err != nil {
		t.Fatal(err)
	}
	expect("X-Test", "none", "tester", 3)
}

func TestBadPluginsLetNobodyIn(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"lies", "dies", "nameless"} {
		c, _ := start(t, mode)
		if got, err := c.Authenticate(request("X-Test", "none")); err == nil || got.Principal != "" {
			t.Errorf("%s: got %+v, %v", mode, got, err)
		}
	}
}

// If checking credentials is slow, one stranger can't keep the plugin from checking those of others.
func TestOneAddressGetsFewCalls(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "hangs")
	errs := make(chan error, maxCalls)
	for range maxCalls {
		go func() {
			_, err := c.Authenticate(request("X-Test", "guess").WithContext(t.Context()))
			errs <- err
		}()
	}
	for range maxCalls {
		if err := <-errs; err != nil && strings.Contains(err.Error(), "is busy") {
			return
		}
	}
	t.Error("one address got all calls")
}

// Somebody whose credentials were revoked can't keep a session or a stream by keeping the plugin busy.
func TestBusyPluginStillRevokes(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "good")
	revoked := request("X-Test", "guess")
	key := question{c.plugin.Description(), sha256.Sum256([]byte("guess")), "192.0.2.1"}
	c.accepted.Add(key, accepted{contract.Result{Principal: "alice"}, time.Now().Add(time.Hour)})
	who, err := auth.FromPlugin(c, slog.New(slog.DiscardHandler)).Authenticate(revoked)
	if err != nil {
		t.Fatal(err)
	}
	c.accepted.Purge()
	done := takeTurns(t, c, revoked.RemoteAddr)
	result := make(chan bool, 1)
	go func() { result <- who.Revoked(t.Context()) }()
	for range 2 { // stay busy for longer than Authenticate waits
		if _, err := c.Authenticate(revoked); err == nil {
			t.Fatal("the plugin isn't busy")
		}
	}
	if done(); !<-result {
		t.Error("the credentials are still valid")
	}
}

// takeTurns takes all turns of a client. done ends one of them.
func takeTurns(t *testing.T, c *Client, remote string) (done func()) {
	t.Helper()
	for range maxSourceCalls {
		var err error
		if done, err = c.sources.Take(t.Context(), turn.Source(remote), maxSourceCalls); err != nil {
			t.Fatal(err)
		}
	}
	return done
}

// A task can connect from any loopback address.
func TestLoopbackIsOneSource(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "good")
	takeTurns(t, c, "127.0.0.1:1")
	r := request("X-Test", "guess")
	if _, err := c.Authenticate(r); err != nil {
		t.Errorf("another machine gets %v", err)
	}
	r.RemoteAddr = "127.1.2.3:1"
	if _, err := c.Authenticate(r); err == nil || !strings.Contains(err.Error(), "is busy") {
		t.Errorf("another loopback address gets %v", err)
	}
}

// The plugin may go on working after a client has hung up. So the call must keep its turn until the plugin answers.
func TestHangingUpDoesNotEndTheCall(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "good")
	if _, err := c.Authenticate(request("X-Test", "guess")); err != nil { // the scheme is known from now on
		t.Fatal(err)
	}
	gone, hangUp := context.WithCancel(t.Context())
	hangUp()
	answered := uint64(1)
	for range 200 { // a request that has ended gets a free turn only by chance
		if _, err := c.Authenticate(request("X-Test", "guess").WithContext(gone)); err == nil {
			answered++
		}
	}
	if calls := c.plugin.Status().RPCs[0].Count; calls != answered || calls == 1 {
		t.Errorf("%d calls began, and %d waited for the answer", calls, answered)
	}
}

// A guess that the plugin has no time for isn't counted. So the cache must not confirm a right one.
func TestCacheDoesNotConfirmGuesses(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "good")
	try := func(credentials, secret string) string {
		r := request("X-Test", credentials) // this plugin has no Basic scheme, so it gets the credentials in its own header
		r.SetBasicAuth("alice", secret)
		got, _ := c.Authenticate(r)
		return got.Principal
	}
	try("none", "right")
	takeTurns(t, c, "192.0.2.1:1")
	if try("none", "right") == "" {
		t.Fatal("the password isn't cached")
	}
	if try("guess", "wrong"); try("none", "right") != "" {
		t.Error("the cache confirms a guess")
	}
}

// A rejection may quote the client. If a long name could turn it into an error, the guess wouldn't be counted.
func TestLongRejectionIsStillOne(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "quotes")
	got, err := c.Authenticate(request("X-Test", strings.Repeat("x", 5000)))
	if err != nil || !strings.HasPrefix(got.Rejected, "wrong") {
		t.Errorf("got %.20q, %v; want a rejection", got.Rejected, err)
	}
}

// After a guess, the plugin is asked although the cache has an answer. If it refuses, the cache must not let the password in again later.
func TestRefusedCredentialsLeaveTheCache(t *testing.T) {
	t.Parallel()
	c, _ := start(t, "good")
	key := question{c.plugin.Description(), sha256.Sum256([]byte("revoked")), "192.0.2.1"}
	c.accepted.Add(key, accepted{contract.Result{Principal: "alice"}, time.Now().Add(time.Hour)})
	r := request("X-Test", "revoked")
	r.SetBasicAuth("alice", "short") // the guard doesn't know it, so the plugin is asked
	if got, err := c.Authenticate(r); err != nil || got.Rejected == "" {
		t.Fatalf("got %+v, %v; want a rejection", got, err)
	}
	if got, _ := c.Authenticate(request("X-Test", "revoked")); got.Principal != "" {
		t.Error("the cache accepts credentials that the plugin has refused")
	}
}
