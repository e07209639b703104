package auth

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoadBasic(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"credentials": [{"principal": "a", "secret": "s3cret"}]}`: "",
		`a s3cret`:                              "expecting",
		`{"credentials": []}`:                   "the list is empty",
		`{"credentials": [{"principal": "a"}]}`: "entry 1 has no",
		`{"credentials": [{"principal": "team:a", "secret": "s3cret"}]}`:                                    `principal "team:a" contains a colon`,
		`{"credentials": [{"principal": "a", "secret": "s3cret"}, {"principal": "a", "secret": "s3cret"}]}`: `principal "a" is listed twice`,
	} {
		path := filepath.Join(t.TempDir(), "c.json")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := LoadBasic(path, slog.New(slog.DiscardHandler))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path)) {
			t.Errorf("%s: %v", text, err)
		}
		if err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("a secret is shown: %v", err)
		}
	}
	if _, err := LoadBasic("/nowhere/c.json", nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

func TestBasic(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "c.json")
	if err := os.WriteFile(path, []byte(`{"credentials": [{"principal": "alice", "secret": "a"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := LoadBasic(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, secret string
		ok           bool
	}{{"alice", "a", true}, {"alice", "", false}, {"alice", "aa", false}, {"bob", "a", false}, {"", "", false}} {
		r := httptest.NewRequest("GET", "/", nil)
		r.SetBasicAuth(tt.name, tt.secret)
		who, err := b.Authenticate(r)
		if (err == nil) != tt.ok || tt.ok && who.Name != "alice" || !tt.ok && !who.IsAnonymous() {
			t.Errorf("%+v: %v %v", tt, who, err)
		}
	}
	if _, err := b.Authenticate(httptest.NewRequest("GET", "/", nil)); err == nil {
		t.Error("no credentials are enough")
	}
}

// Wrong secrets from the same address don't keep out a principal whose secret can't be guessed.
func TestGuessingLocksOutNoLongSecrets(t *testing.T) {
	t.Parallel()
	const long, short = "0123456789abcdef01234567", "0123456789abcdef0123456"
	path := filepath.Join(t.TempDir(), "c.json")
	text := fmt.Sprintf(`{"credentials": [{"principal": "long", "secret": %q}, {"principal": "short", "secret": %q}]}`, long, short)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := LoadBasic(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	login := func(name, secret string) error {
		r := httptest.NewRequest("GET", "/", nil)
		r.SetBasicAuth(name, secret)
		_, err := b.Authenticate(r)
		return err
	}
	for range 2 * freeGuesses {
		_, _ = login("long", "guess"), login("short", "guess")
	}
	if err := login("long", long); err != nil {
		t.Errorf("the long secret: %v", err)
	}
	var wait *TooManyGuessesError
	for name, secret := range map[string]string{"long": "guess", "short": short} {
		if err := login(name, secret); !errors.As(err, &wait) {
			t.Errorf("%s: got %v, want a %T", name, err, wait)
		}
	}
}
