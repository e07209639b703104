package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/mezzo-cluster/mezzo/internal/server/password"
	"github.com/mezzo-cluster/mezzo/sdk/authenticator"
)

// Plugin is an authenticator plugin. An error means that it can't tell who sent a request.
type Plugin interface {
	Authenticate(r *http.Request) (authenticator.Result, error)
	// Recheck is like Authenticate, for credentials that were accepted before. It doesn't give up if the plugin is busy.
	Recheck(r *http.Request) (authenticator.Result, error)
	Challenge(realm string) string
}

// FromPlugin returns an Authenticator that asks a plugin. Clients who send too many wrong passwords have to wait.
func FromPlugin(p Plugin, log *slog.Logger) Authenticator { return plugged{p, newGuesses(log)} }

type plugged struct {
	Plugin
	guesses *guesses
}

// Authenticate implements Authenticator. The plugin's errors aren't for strangers.
func (p plugged) Authenticate(r *http.Request) (Principal, error) {
	name, secret, basic := r.BasicAuth()
	if scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Basic") && !basic {
		return Anonymous, errBadCredentials // the plugin might accept them, and then wrong guesses wouldn't be counted
	}
	guesser, short := guesserOf(r.RemoteAddr, plainName(name)), mayBeShort(secret)
	if basic && short { // how long the plugin takes could tell whether a guess is right
		done, err := p.guesses.begin(r.Context(), guesser)
		if err != nil {
			return Anonymous, err
		}
		defer done()
	}
	result, err := p.Plugin.Authenticate(r)
	accepted := result.Principal != ""
	switch {
	case err != nil:
		return Anonymous, fmt.Errorf("%w: an authenticator plugin doesn't answer", ErrCantAuthenticate)
	case !accepted && result.Rejected == "":
		return Anonymous, ErrNoCredentials
	}
	if basic && (!accepted || short) {
		if err := p.guesses.check(guesser, accepted); err != nil && !errors.Is(err, errBadCredentials) {
			return Anonymous, err
		}
	}
	if !accepted {
		return Anonymous, errors.New(result.Rejected)
	}
	again := &http.Request{Header: r.Header.Clone(), RemoteAddr: r.RemoteAddr}
	return Principal{Name: result.Principal, Groups: result.Groups, Claims: result.Claims, Revoked: func(ctx context.Context) bool {
		now, err := p.Recheck(again.WithContext(ctx))
		left := func(group string) bool { return !slices.Contains(now.Groups, group) }
		return err == nil && (now.Principal != result.Principal || slices.ContainsFunc(result.Groups, left))
	}}, nil
}

// plainName drops what directories such as LDAP ignore in a name. Otherwise, each spelling would get its own guesses.
func plainName(name string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimSpace(name), " ", ""))
}

// mayBeShort reports whether a password is short, or could be a short one with padding. A plugin may trim spaces, drop invisible characters,
// or stop at a zero byte.
func mayBeShort(secret string) bool {
	return len(strings.TrimSpace(secret)) < password.Long || strings.ContainsFunc(secret, func(r rune) bool { return !unicode.IsPrint(r) })
}
