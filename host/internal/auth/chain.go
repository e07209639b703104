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
		if c.isForOther(a, r) {
			continue
		}
		who, err := a.Authenticate(r)
		if err == nil {
			err = checkPrincipal(who)
		}
		if err == nil {
			return who, nil
		}
		if !errors.Is(err, ErrNoCredentials) && !slices.ContainsFunc(reasons, func(known error) bool { return errors.Is(err, known) }) {
			reasons = append(reasons, err)
		}
	}
	return Anonymous, cmp.Or(errors.Join(reasons...), ErrNoCredentials)
}

// directory is an Authenticator that has a list of names.
type directory interface{ lists(name string) bool }

func directoryOf(a Authenticator) directory {
	if p, ok := a.(Prefixed); ok {
		a = p.Authenticator
	}
	d, _ := a.(directory)
	return d
}

// isForOther reports whether a doesn't list a request's name, and another authenticator does. a would count the right secret as a guess.
func (c Chain) isForOther(a Authenticator, r *http.Request) bool {
	if len(c) == 1 || directoryOf(a) == nil {
		return false
	}
	name, _, _ := r.BasicAuth()
	return !directoryOf(a).lists(name) && slices.ContainsFunc(c, func(other Authenticator) bool {
		return directoryOf(other) != nil && directoryOf(other).lists(name)
	})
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
