// Package authenticator is the contract of authenticator plugins, which find out who sent an HTTP request.
//
// It imports only the standard library. Start a plugin with serve.Authenticator.
package authenticator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// Authenticator checks credentials. It must be safe for concurrent use.
type Authenticator interface {
	// Scheme says where clients put their credentials. It always returns the same.
	Scheme() Scheme
	// Authenticate checks credentials. Wrong ones aren't an error: set Result.Rejected. An error means that the plugin can't
	// tell, and the client gets status 503.
	Authenticate(ctx context.Context, r AuthenticateRequest) (Result, error)
}

const (
	maxName   = 255
	maxResult = 4 << 10
)

// Validate returns an error if a host wouldn't use the scheme.
func (s Scheme) Validate() error {
	both := strings.ToLower(s.Name + s.Header)
	if s.Name == "" || len(both) > maxName || strings.Trim(both, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
		return fmt.Errorf("invalid scheme %.80q with the header %.80q: use letters, digits and dashes", s.Name, s.Header)
	}
	if strings.EqualFold(s.Header, "Authorization") || strings.EqualFold(s.Header, "Cookie") {
		return fmt.Errorf("the scheme's header can't be %s, which has other credentials, too", s.Header)
	}
	if strings.EqualFold(s.Name, "Basic") && s.Header != "" {
		return fmt.Errorf("the Basic scheme can't have the header %s: the host wouldn't limit guesses of passwords there", s.Header)
	}
	return nil
}

// Validate returns an error if a host wouldn't use the result.
func (r Result) Validate() error {
	size := len(r.Principal) + len(r.Rejected) + len(strings.Join(r.Groups, ","))
	for name, value := range r.Claims {
		size += len(name) + len(value)
	}
	switch {
	case r.Principal != "" && r.Rejected != "":
		return errors.New("the result both accepts and rejects the credentials")
	case r.Principal == "" && len(r.Groups)+len(r.Claims) > 0:
		return errors.New("the result has groups or claims, but no principal")
	case len(r.Principal) > maxName || strings.ContainsFunc(r.Principal, unicode.IsControl):
		return fmt.Errorf("invalid principal %.80q: it can have %d bytes, without control characters", r.Principal, maxName)
	case size > maxResult:
		return fmt.Errorf("the result has %d bytes; the limit is %d", size, maxResult)
	}
	return nil
}
