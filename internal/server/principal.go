package server

import (
	"context"
	"slices"
	"time"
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
	// Scheduler is set if a job scheduler has signed in as itself, with the secret that it derives from the cluster's key. The name alone
	// proves nothing, because any other way to sign in could give it.
	Scheduler bool `json:"-"`
}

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
