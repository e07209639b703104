package auth

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestLoginRevisions(t *testing.T) {
	t.Parallel()
	revisions := func(key, entries string) (logins, secrets string) {
		path := filepath.Join(t.TempDir(), "credentials.json")
		if err := os.WriteFile(path, []byte(`{"credentials": [`+entries+`]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		basic, err := LoadBasic(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return LoginRevisions(Chain{Prefixed{Authenticator: basic}}, []byte(key))
	}
	const alice, bob = `{"principal": "alice", "secret": "a"}`, `{"principal": "bob", "secret": "b", "groups": ["x", "y"]}`
	logins, secrets := revisions("key", alice+","+bob)
	for _, c := range []struct {
		name, key, entries      string
		sameLogins, sameSecrets bool
	}{
		{"another order", "key", `{"principal": "bob", "groups": ["y", "x"], "secret": "b"}, ` + alice, true, true},
		{"a removed user", "key", alice, false, false},
		{"other groups", "key", alice + `, {"principal": "bob", "secret": "b"}`, false, true},
		{"another secret", "key", `{"principal": "alice", "secret": "c"}, ` + bob, true, false},
		{"another key", "guess", alice + "," + bob, true, false},
	} {
		if l, s := revisions(c.key, c.entries); (l == logins) != c.sameLogins || (s == secrets) != c.sameSecrets {
			t.Errorf("with %s, the revisions go from %s and %s to %s and %s", c.name, logins, secrets, l, s)
		}
	}
	if _, s := revisions("", alice); s != "" {
		t.Errorf("without a key, the secrets have the revision %s", s)
	}
}
