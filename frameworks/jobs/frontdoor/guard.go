package frontdoor

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Passwords and addresses are checked in the backends, and not in haproxy.cfg. So the rules reach a front door in the same piece as the
// servers that they protect, and they work whichever haproxy.cfg and script that door has.

const (
	// clientAddress is the client's address. The frontend has replaced this header, and behind the relay, "src" would be a Unix socket.
	clientAddress = "req.hdr_ip(x-forwarded-for)"
	// setLoosePath stores the path as a lenient service reads it: without ;parameters, and with backslashes as slashes.
	setLoosePath = `http-request set-var(txn.loose) 'path,regsub(";[^/]*","",g),url_dec,regsub(";[^/]*","",g),regsub("[/\\\\]+","/",g)'`
)

// guards has what a job's versions ask of clients. During an update or a rollback, a client must satisfy them all.
type guards struct {
	// versions has each version's protected routes.
	versions [][]job.Route
	// passwords maps each of their secrets to a condition that holds if a request has the password. Unusable secrets are missing.
	passwords map[string]string
}

// guardsOf returns the guards of a job's current version, of the version that it may go back to, and of those that get requests.
func guardsOf(id jobID, state *job.State, all targets) guards {
	j, g := state.Job(id.name), guards{passwords: map[string]string{}}
	specs := []*job.Spec{j.Spec()}
	if stable := j.Version(j.Stable); stable != nil && stable != j.Current() {
		specs = append(specs, &stable.Spec)
	}
	for _, t := range all {
		if t.spec != nil && !slices.Contains(specs, t.spec) {
			specs = append(specs, t.spec)
		}
	}
	for _, s := range specs {
		protected := slices.DeleteFunc(slices.Clone(s.Routes), func(r job.Route) bool { return !r.IsProtected() })
		g.versions = append(g.versions, protected)
		for _, r := range protected {
			if password := job.PasswordIn(state.Secrets, r.PasswordSecret); len(password) > 0 {
				g.passwords[r.PasswordSecret] = hasPassword(id.team+"/"+r.PasswordSecret, password)
			}
		}
	}
	return g
}

// hasPassword returns a condition with a salted hash of the password. HAProxy's user lists would run crypt for each request, so a
// few clients could stall all teams' routes. The salt is fixed, because a change would reload the front doors.
func hasPassword(name string, password []byte) string {
	salt := sha256.Sum256([]byte(name))
	hash := hmac.New(sha256.New, salt[:])
	hash.Write(password)
	return fmt.Sprintf("{ http_auth_pass,hmac(sha256,%s),hex -m str %X }", base64.StdEncoding.EncodeToString(salt[:]), hash.Sum(nil))
}

// guard is a protected route that applies to the requests of some route. when is the condition for that, or "" for all of them.
type guard struct {
	job.Route

	when string
}

// of returns the guards for a route's requests. A route without its own protection has that of the nearest route that covers it.
// The job's other protected routes apply to the requests that are meant for them, but got here, such as /ADMIN for /admin.
func (g guards) of(r job.Route) (all []guard) {
	for _, protected := range g.versions {
		var nearest *job.Route
		for n, p := range protected {
			switch {
			case covers(p, r):
				if nearest == nil || outranks(p, *nearest) {
					nearest = &protected[n]
				}
			case !r.IsTCP() && overlaps(p, r):
				all = append(all, guard{p, isMeantFor(p)})
			}
		}
		if nearest != nil {
			all = append(all, guard{Route: *nearest})
		}
	}
	return all
}

func hasHost(r job.Route, host string) bool { return r.Host == host || r.Host == job.WildcardOf(host) }

// covers reports whether outer would match all of inner's requests.
func covers(outer, inner job.Route) bool {
	if outer.IsTCP() || inner.IsTCP() {
		return outer.Same(inner)
	}
	return hasHost(outer, inner.Host) && (outer.Path == "/" || strings.HasPrefix(inner.Path+"/", outer.Path+"/"))
}

// outranks reports whether a front door prefers a to b if both match.
func outranks(a, b job.Route) bool {
	if a.Host != b.Host {
		return job.IsWildcard(b.Host)
	}
	return len(a.Path) > len(b.Path)
}

// overlaps reports whether a request for one route could be meant for the other.
func overlaps(a, b job.Route) bool {
	pathA, pathB := strings.ToLower(a.Path), strings.ToLower(b.Path)
	return !a.IsTCP() && (hasHost(a, b.Host) || hasHost(b, a.Host)) && (strings.HasPrefix(pathA, pathB) || strings.HasPrefix(pathB, pathA))
}

// isMeantFor returns a condition for the requests that a service could take for a route's, such as /Admin or /admin.json for /admin.
func isMeantFor(r job.Route) string {
	condition := fmt.Sprintf("{ var(txn.host) -m reg '^%s$' } ", strings.Replace(regexp.QuoteMeta(r.Host), `\*`, "[^.]+", 1))
	if r.Path != "/" {
		condition += fmt.Sprintf("{ var(txn.loose) -m reg -i '^%s($|[^a-z0-9_~-])' } ", regexp.QuoteMeta(r.Path))
	}
	return condition
}

// httpRules returns the rules of an HTTP route's backend. Addresses come first, so that strangers can't try passwords.
func (g guards) httpRules(r job.Route) string {
	var setup, addresses, passwords, removals []string
	for _, p := range g.of(r) {
		if p.when != "" {
			setup = []string{setLoosePath}
		}
		if len(p.Allow) > 0 {
			allowed := strings.Join(p.Allow, " ")
			addresses = append(addresses, fmt.Sprintf("http-request deny if %s!{ %s -m ip %s }", p.when, clientAddress, allowed))
		}
		if matches, usable := g.passwords[p.PasswordSecret]; usable {
			passwords = append(passwords, fmt.Sprintf("http-request auth realm %s if %s!%s", p.Host, p.when, matches))
		} else if p.PasswordSecret != "" {
			passwords = append(passwords, fmt.Sprintf("http-request deny deny_status 503 if %sTRUE", p.when))
		}
	}
	for _, matches := range g.passwords { // browsers also send a password to the open paths beside a protected one
		removals = append(removals, "http-request del-header authorization if "+matches)
	}
	return lines(setup) + lines(addresses) + lines(passwords) + lines(removals)
}

// tcpRules returns the rules of a TCP route's backend.
func (g guards) tcpRules(r job.Route) string {
	var rules []string
	for _, p := range g.of(r) {
		rules = append(rules, "tcp-request content reject unless { src "+strings.Join(p.Allow, " ")+" }")
	}
	return lines(rules)
}

// lines sorts rules, and joins them without repeats.
func lines(rules []string) string {
	if len(rules) == 0 {
		return ""
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(rules))), "\n") + "\n"
}

// unusableSecret returns the name of a missing or blank secret that a route needs for its password, or "".
func (g guards) unusableSecret(r job.Route) string {
	for _, p := range g.of(r) {
		if p.when == "" && p.PasswordSecret != "" && g.passwords[p.PasswordSecret] == "" {
			return p.PasswordSecret
		}
	}
	return ""
}
