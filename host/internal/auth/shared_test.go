package auth

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func newSharedWith(t *testing.T, users map[string]user.User, keys ...string) *Shared {
	t.Helper()
	documents, _ := replica.Open("")
	s := NewShared(documents, func() []string { return keys }, slog.New(slog.DiscardHandler))
	putDocument(t, s, replica.Logins, user.Logins{Users: users})
	putDocument(t, s, replica.Teams, team.Document{Teams: map[string]team.Team{"web": {}}})
	return s
}

func putDocument(t *testing.T, s *Shared, key document.Key, value any) {
	t.Helper()
	data, _ := json.Marshal(value)
	if err := s.documents.Apply(document.Update{Put: []document.Document{{Key: key, Version: 1, Data: data}}}); err != nil {
		t.Fatal(err)
	}
}

func sentBy(ctx context.Context, name, secret string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	r.SetBasicAuth(name, secret)
	return r
}

func TestSchedulersDeriveTheirSecrets(t *testing.T) {
	t.Parallel()
	s := newSharedWith(t, map[string]user.User{team.Scheduler: {Hash: user.QuickHash("own")}}, "new key", "old key")
	for _, c := range []struct {
		name, secret        string
		accepted, scheduler bool
	}{
		{"web", team.Secret([]byte("new key"), "web"), true, false},
		{"web", team.Secret([]byte("old key"), "web"), true, false},
		{"web", team.Secret([]byte("other key"), "web"), false, false},
		{"admin", team.Secret([]byte("new key"), "admin"), false, false},
		{team.Scheduler, team.Secret([]byte("new key"), team.Scheduler), true, true},
		{team.Scheduler, team.Secret([]byte("new key"), "web"), false, false},
		{team.Scheduler, "own", true, false},
	} {
		if who, err := s.Authenticate(sentBy(t.Context(), c.name, c.secret)); (err == nil) != c.accepted || who.Scheduler != c.scheduler {
			t.Errorf("%+v: got %+v, %v", c, who, err)
		}
	}
	who, _ := s.Authenticate(sentBy(t.Context(), "web", team.Secret([]byte("new key"), "web")))
	putDocument(t, s, replica.Teams, team.Document{})
	if !who.Revoked(t.Context()) {
		t.Error("a removed team keeps its streams")
	}
}

func TestMetricsLoginIsNoScheduler(t *testing.T) {
	t.Parallel()
	s := newSharedWith(t, nil, "key")
	who, err := s.Authenticate(sentBy(t.Context(), team.Metrics, team.Secret([]byte("key"), team.Metrics)))
	if err != nil || who.Scheduler || len(who.Claims) != 1 || who.Claims[team.MetricsClaim] != "true" {
		t.Errorf("got %+v, %v", who, err)
	}
}

func TestSharedLoginsAreRevoked(t *testing.T) {
	t.Parallel()
	alice := user.User{Hash: user.QuickHash("secret"), Groups: []string{"ops"}}
	for change, c := range map[string]struct {
		users   map[string]user.User
		revoked bool
	}{
		"another user":  {map[string]user.User{"alice": alice, "bob": alice}, false},
		"another group": {map[string]user.User{"alice": {Hash: alice.Hash, Groups: []string{"db", "ops"}}}, false},
		"left a group":  {map[string]user.User{"alice": {Hash: alice.Hash}}, true},
		"new secret":    {map[string]user.User{"alice": {Hash: user.QuickHash("new"), Groups: alice.Groups}}, true},
		"removed":       {nil, true},
	} {
		s := newSharedWith(t, map[string]user.User{"alice": alice})
		who, err := s.Authenticate(sentBy(t.Context(), "alice", "secret"))
		putDocument(t, s, replica.Logins, user.Logins{Users: c.users})
		if err != nil || who.Revoked(t.Context()) != c.revoked {
			t.Errorf("%s: want revoked = %v; %v", change, c.revoked, err)
		}
	}
}

// The test holds the only slot for computing slow hashes, and its requests can't wait. So any request that needs a slow
// hash fails with ErrCantAuthenticate.
func TestSlowHashesAreRare(t *testing.T) {
	t.Parallel()
	slow := user.User{Hash: user.SlowHash("chosen")}
	s := newSharedWith(t, map[string]user.User{"alice": slow, "bob": slow, "ci": {Hash: user.QuickHash("random")}})
	if _, err := s.Authenticate(sentBy(t.Context(), "alice", "chosen")); err != nil {
		t.Fatal(err)
	}
	done, _ := s.hashes.lines.Take(t.Context(), "all", 1)
	defer done()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	check := func(name, secret string, want error) {
		t.Helper()
		if _, err := s.Authenticate(sentBy(ended, name, secret)); !errors.Is(err, want) {
			t.Errorf("%s with %q: got %v, want %v", name, secret, err, want)
		}
	}
	check("alice", "chosen", nil)
	check("alice", "guess", errBadCredentials)
	check("nobody", "guess", errBadCredentials)
	check("ci", "random", nil)
	check("bob", "guess", ErrCantAuthenticate)

	guess := sentBy(ended, "bob", "guess")
	for range 2 * freeGuesses {
		_ = s.guesses.check(guesserOf(guess.RemoteAddr, "bob"), false)
	}
	if _, err := s.Authenticate(guess); !errors.As(err, new(*TooManyGuessesError)) {
		t.Errorf("a client that has to wait gets %v", err)
	}

	next := user.SlowHash("next")
	putDocument(t, s, replica.Logins, user.Logins{Users: map[string]user.User{"alice": {Hash: next}}})
	check("alice", "chosen", ErrCantAuthenticate)
}

func TestAUserCantKeepTheLoginsChanging(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		same := user.User{Hash: user.QuickHash("secret")}
		s, began := newSharedWith(t, map[string]user.User{"alice": same, "bob": same}), time.Now()
		for _, c := range []struct {
			name string
			at   time.Duration
		}{{"alice", 0}, {"bob", 0}, {"alice", secretInterval}, {"alice", 2 * secretInterval}} {
			err := s.ReplaceSecret(sentBy(t.Context(), c.name, "secret"), same.Hash)
			if at := time.Since(began); !errors.Is(err, replica.ErrNoLeader) || at != c.at {
				t.Errorf("%s: got %v after %s, want a write after %s", c.name, err, at, c.at)
			}
		}
		time.Sleep(secretInterval)
	})
}

func TestSharedUsersArentGuessingAtTheFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(path, []byte(`{"credentials": [{"principal": "old", "secret": "s"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	basic, err := LoadBasic(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	chain := Chain{Prefixed{Authenticator: basic}, Prefixed{Authenticator: newSharedWith(t, map[string]user.User{"new": {Hash: user.QuickHash("s")}})}}
	for range 2 * freeGuesses {
		for _, name := range []string{"old", "new"} {
			if _, err := chain.Authenticate(sentBy(t.Context(), name, "s")); err != nil {
				t.Fatal(name, err)
			}
		}
	}
	for _, name := range []string{"old", "new", "unknown"} {
		if _, err := chain.Authenticate(sentBy(t.Context(), name, "typo")); err == nil || err.Error() != errBadCredentials.Error() {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
