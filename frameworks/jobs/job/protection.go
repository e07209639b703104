package job

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
)

// IsProtected reports whether the route itself asks for a password, or admits only some addresses.
func (r Route) IsProtected() bool { return r.PasswordSecret != "" || len(r.Allow) > 0 }

// PasswordIn returns the password in one of a team's secrets, without the line break that most files end with. It's empty if there is none.
func PasswordIn(secrets map[string][]byte, name string) []byte {
	return bytes.TrimRight(secrets[name], "\r\n")
}

func (r *Route) normalizeProtection(p *problems) {
	p.require(!r.IsTCP() || r.PasswordSecret == "", "route %q passes connections on as they are, so it can't ask for a password", r.Claim())
	// An empty list often comes from an unset variable, so it must not admit everybody.
	p.require(r.Allow == nil || len(r.Allow) > 0,
		"route %.80q: allow is empty; list the addresses, or remove it to admit everybody", r.String())
	// A line of HAProxy's configuration can have only 64 words.
	p.require(len(r.Allow) <= maxBlocks, "route %.80q: allow can have up to %d entries", r.String(), maxBlocks)
	for n, entry := range r.Allow {
		text := entry
		if !strings.Contains(text, "/") {
			text += "/32"
		}
		prefix, _ := netip.ParsePrefix(text)
		p.require(prefix.Addr().Is4(),
			`route %.80q: allow takes IPv4 addresses and ranges, such as "192.0.2.0/24", not %.50q`, r.String(), entry)
		r.Allow[n] = prefix.Masked().String()
	}
}

// LimitsAccess reports whether a job has a protected route, a port that is private or has a host address, or private networks
// beyond the one that Seal gives to a preview.
func (s *Spec) LimitsAccess() bool {
	isLimited := func(p Port) bool { return p.Private || p.HostIP != "" }
	isAskedFor := func(n PrivateNetwork) bool { return !s.Preview || n.Name != DefaultPrivateNetwork || n.Internal }
	return slices.ContainsFunc(s.Routes, Route.IsProtected) || slices.ContainsFunc(s.Task.Ports, isLimited) ||
		slices.ContainsFunc(s.Task.PrivateNetworks, isAskedFor)
}

// Opens reports whether a job would be open to more clients with another spec: it keeps a route but not its protection, or it leaves
// its private networks.
func (s *Spec) Opens(next *Spec) bool {
	if len(s.Task.PrivateNetworks) > 0 && len(next.Task.PrivateNetworks) == 0 {
		return true
	}
	return slices.ContainsFunc(next.Routes, func(r Route) bool {
		return !r.IsProtected() && slices.ContainsFunc(s.Routes, func(o Route) bool { return o.Same(r) && o.IsProtected() })
	})
}
