package auth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/server/reread"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Authenticator finds out who sent a request.
type Authenticator interface {
	// Authenticate returns the principal, or an error that can be shown to the client.
	Authenticate(r *http.Request) (Principal, error)
	// Challenge returns the WWW-Authenticate header for a response with status 401.
	Challenge(realm string) string
}

// NoAuthentication accepts all requests as Anonymous and ignores credentials.
type NoAuthentication struct{}

// Authenticate returns Anonymous.
func (NoAuthentication) Authenticate(*http.Request) (Principal, error) { return Anonymous, nil }

// Challenge returns "". It is never called, because Authenticate returns no errors.
func (NoAuthentication) Challenge(string) string { return "" }

// Basic is HTTP basic authentication with a list of principals and secrets. It is safe for concurrent use.
type Basic struct {
	secrets *reread.Value[map[string]secret] // by principal
	guesses *guesses
}

// secret is what is kept of a principal's secret.
type secret struct {
	hash   [sha256.Size]byte // so that a comparison always takes the same time
	groups []string
}

// credentialsFile has the format of Mesos's credentials file, with optional groups.
type credentialsFile struct {
	Credentials []struct {
		Principal string   `json:"principal"`
		Secret    string   `json:"secret"`
		Groups    []string `json:"groups"`
	} `json:"credentials"`
}

// LoadBasic reads a JSON file `{"credentials": [{"principal": ..., "secret": ...}]}`. Its errors never contain a
// secret. It follows changes to the file. Clients who send too many wrong secrets have to wait, and are logged.
func LoadBasic(path string, log *slog.Logger) (*Basic, error) {
	secrets, err := reread.New(log, func() (map[string]secret, error) { return readSecrets(path) }, path)
	if err != nil {
		return nil, err
	}
	return &Basic{secrets: secrets, guesses: newGuesses(log)}, nil
}

func readSecrets(path string) (map[string]secret, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("read credentials: %w", err)
	}
	var file credentialsFile
	if err := json.Unmarshal(data, &file); err != nil {
		return nil, fmt.Errorf(`parse credentials %s: expecting {"credentials": [{"principal": "...", "secret": "..."}]}`, path)
	}
	if len(file.Credentials) == 0 {
		return nil, fmt.Errorf("parse credentials %s: the list is empty", path)
	}
	secrets := map[string]secret{}
	for i, c := range file.Credentials {
		if c.Principal == "" || c.Secret == "" {
			return nil, fmt.Errorf("parse credentials %s: entry %d has no principal or no secret", path, i+1)
		}
		if strings.Contains(c.Principal, ":") {
			return nil, fmt.Errorf("parse credentials %s: principal %q contains a colon, which basic authentication doesn't support", path, c.Principal)
		}
		if _, twice := secrets[c.Principal]; twice {
			return nil, fmt.Errorf("parse credentials %s: principal %q is listed twice", path, c.Principal)
		}
		secrets[c.Principal] = secret{sha256.Sum256([]byte(c.Secret)), c.Groups}
	}
	return secrets, nil
}

var errBadCredentials = errors.New("wrong principal or secret")

// Authenticate checks the Authorization header. After too many wrong secrets, clients have to wait.
func (b *Basic) Authenticate(r *http.Request) (Principal, error) {
	name, given, ok := r.BasicAuth()
	if !ok {
		return Anonymous, ErrNoCredentials
	}
	want, known := b.secrets.Get()[name]
	got := sha256.Sum256([]byte(given))
	right := subtle.ConstantTimeCompare(want.hash[:], got[:]) == 1 && known
	if err := b.guesses.judge(guesserOf(r.RemoteAddr, name), given, right); err != nil {
		return Anonymous, err
	}
	return Principal{Name: name, Groups: want.groups, Revoked: func(context.Context) bool {
		now := b.secrets.Get()[name]
		return now.hash != want.hash || leftGroup(want.groups, now.groups)
	}}, nil
}

// leftGroup reports whether a principal is no longer in one of its earlier groups.
func leftGroup(before, now []string) bool {
	return slices.ContainsFunc(before, func(group string) bool { return !slices.Contains(now, group) })
}

func (b *Basic) lists(name string) bool {
	_, known := b.secrets.Get()[name]
	return known
}

// Challenge implements Authenticator.
func (b *Basic) Challenge(realm string) string { return fmt.Sprintf("Basic realm=%q", realm) }
