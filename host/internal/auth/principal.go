package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Principal is the user or framework that sent a request.
type Principal struct {
	// Name is the principal's name. It is empty for anonymous requests, and for tokens without a name.
	Name string `json:"principal,omitempty"`
	// Groups are the groups that it belongs to.
	Groups []string `json:"groups,omitempty"`
	// Claims are the other claims in a token.
	Claims map[string]string `json:"claims,omitempty"`
	// Expires is when its credentials expire, and its open requests with them. Zero means never.
	Expires time.Time `json:"expires,omitzero"`
	// Ended is closed when it signs out. It is nil without a session.
	Ended <-chan struct{} `json:"-"`
	// Revoked checks the credentials again, and reports whether they're known to be invalid now. It may be nil.
	Revoked func(context.Context) bool `json:"-"`
	// Executor is the container of an executor that has sent its token. Name is its framework's principal then.
	Executor string `json:"-"`
}

// Anonymous is the principal of requests that aren't authenticated.
var Anonymous = Principal{}

// GuestName is the principal of clients without credentials, where allow_anonymous lets them in. Unlike Anonymous, it counts as
// authenticated: policies that were written without it allow everything to requests that aren't. No credentials can have this name.
const GuestName = "mezzo:anonymous"

// IsAnonymous reports whether the request wasn't authenticated.
func (p Principal) IsAnonymous() bool { return p.Name == "" && len(p.Claims) == 0 }

// String returns the principal's name for logs and messages.
func (p Principal) String() string {
	switch {
	case p.Name != "":
		return p.Name
	case len(p.Claims) > 0:
		return "(a principal without a name)"
	}
	return "ANY"
}

// Limits on a principal, in bytes. It's copied into every question to the authorizer, and into a header of each request that
// the master passes to an agent. Microsoft Entra ID sends up to 200 groups, which take 7,800 bytes without a prefix.
const (
	maxName      = 255
	maxPrincipal = 16 << 10
)

// check returns an error if clients can't sign in as the principal.
func (p Principal) check() error {
	switch {
	case p.Name == "":
		return errors.New("the credentials don't name a principal")
	case p.Name == GuestName:
		return errors.New("the principal " + GuestName + " is reserved for clients without credentials")
	case len(p.Name) > maxName || !utf8.ValidString(p.Name) || strings.ContainsFunc(p.Name, unicode.IsControl):
		return fmt.Errorf("the principal's name must be text of at most %d bytes, without control characters", maxName)
	case !p.Expires.IsZero() && !time.Now().Before(p.Expires):
		return errors.New("the credentials have expired")
	case len(p.Groups)+len(p.Claims) == 0:
		return nil
	}
	encoded, err := json.Marshal(p)
	if err == nil && len(encoded) > maxPrincipal {
		return fmt.Errorf("the principal's groups and claims have %d bytes, and the limit is %d", len(encoded), maxPrincipal)
	}
	return err
}

// WithPrefix returns the principal with a prefix before its name and each of its groups.
func (p Principal) WithPrefix(prefix string) Principal {
	if prefix == "" || p.Name == "" {
		return p
	}
	p.Name, p.Groups = prefix+p.Name, slices.Clone(p.Groups)
	for i, group := range p.Groups {
		p.Groups[i] = prefix + group
	}
	return p
}
