package auth

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
)

// ErrNoCredentials is an Authenticator's error for a request without the kind of credentials that it checks.
var ErrNoCredentials = errors.New("credentials are required")

// ErrCantAuthenticate is in an Authenticator's error if something that it needs is down.
var ErrCantAuthenticate = errors.New("the credentials can't be checked now")

// Chain tries several authenticators in order. The first one that accepts a request decides who sent it. Its principals
// always have a name.
type Chain []Authenticator

// Authenticate implements Authenticator. The error has the reasons of all authenticators that found credentials.
func (c Chain) Authenticate(r *http.Request) (Principal, error) {
	var reasons []error
	for _, a := range c {
		who, err := a.Authenticate(r)
		if err == nil {
			err = checkPrincipal(who)
		}
		if err == nil {
			return who, nil
		}
		if !errors.Is(err, ErrNoCredentials) {
			reasons = append(reasons, err)
		}
	}
	return Anonymous, cmp.Or(errors.Join(reasons...), ErrNoCredentials)
}

// Challenge returns the challenges of all authenticators.
func (c Chain) Challenge(realm string) string {
	var all []string
	for _, a := range c {
		if one := a.Challenge(realm); one != "" && !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return strings.Join(all, ", ")
}

// Bearer returns the token in a request's Authorization header, if there is one.
func Bearer(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return "", false
	}
	return strings.TrimSpace(token), true
}

// Prefixed puts a prefix before the names and groups of an authenticator, to keep them apart from those of others.
type Prefixed struct {
	Authenticator
	Prefix string
}

// Authenticate implements Authenticator.
func (p Prefixed) Authenticate(r *http.Request) (Principal, error) {
	who, err := p.Authenticator.Authenticate(r)
	return who.WithPrefix(p.Prefix), err
}
