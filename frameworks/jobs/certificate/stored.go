// Package certificate manages the front door's certificates, which come from an ACME server or from the teams' secrets.
// The leading scheduler runs a Keeper, which writes the certificates to the store. All other code only reads them from
// the store. The only scheduler packages that this package imports are job and frontdoor.
package certificate

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/frontdoor"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// StoreName is the name of the state that holds the certificates. They are stored as that state's secrets, so the store
// replicates, encrypts and backs them up like other secrets. No team can have this name, so no API exposes them.
const StoreName = "/certificates"

// The names of the secrets in the StoreName state.
const (
	// accountKeyEntry is followed by the Demand.Compromise after which the account was created.
	accountKeyEntry = "account-key"
	// thumbprintEntry exists only while ACME is on.
	thumbprintEntry = "thumbprint"
	hostPrefix      = "host/"
	// bundlePrefix, followed by a digest, names an entry that holds the PEM text from a team's secret. Many hosts can share one entry.
	bundlePrefix = "bundle/"
)

// host is what is stored about a host name.
type host struct {
	// Team is the team that chooses the certificate. It's the team whose routes have used the host the longest.
	Team string `json:"team"`
	// Secret names the team's secret that is expected to hold the certificate. It's "" for ACME.
	Secret string `json:"secret,omitempty"`
	// Own is the last good certificate from a secret, and OwnProblem says what is wrong with the secret now.
	Own        bundle `json:"own,omitzero"`
	OwnProblem string `json:"own_problem,omitempty"`
	// Issued is the latest certificate from ACME. Directory is the server that issued it, and Compromise says to which account.
	Issued     bundle `json:"issued,omitzero"`
	Directory  string `json:"directory,omitempty"`
	Compromise string `json:"compromise,omitempty"`
	// Attempts counts the attempts since the last success.
	Attempts attempts `json:"attempts,omitzero"`
	// Waiting says why a certificate that is due isn't being ordered.
	Waiting string `json:"waiting,omitempty"`
	// Unused is when the host lost its last route.
	Unused time.Time `json:"unused,omitzero"`
}

// serving returns the certificate that the front doors should serve, or an empty bundle. When a host switches between a
// secret and ACME, it keeps the old certificate until the new certificate is ready.
func (h host) serving() (b bundle, source string) {
	switch {
	case !h.Unused.IsZero():
		return bundle{}, ""
	case h.Own.exists():
		return h.Own, job.TLSSecret
	case h.Issued.exists():
		return h.Issued, job.TLSACME
	}
	return bundle{}, ""
}

// Stored is a view of the certificates at one moment.
type Stored struct{ entries map[string][]byte }

// Read returns the certificates in the state that is stored under StoreName.
func Read(state *job.State) Stored { return Stored{state.Secrets} }

func (s Stored) host(name string) (h host) {
	_ = json.Unmarshal(s.entries[hostPrefix+name], &h) // if there's no entry, h stays zero
	return h
}

func (s Stored) hostNames() (names []string) {
	for _, entry := range slices.Sorted(maps.Keys(s.entries)) {
		if name, ok := strings.CutPrefix(entry, hostPrefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// thumbprint returns the thumbprint of the ACME account's key, or "" while ACME is off.
func (s Stored) thumbprint() string { return string(s.entries[thumbprintEntry]) }

func (s Stored) tls() frontdoor.TLS {
	all := frontdoor.TLS{Thumbprint: s.thumbprint(), Certificates: map[string][]byte{}}
	for _, name := range s.hostNames() {
		switch b, _ := s.host(name).serving(); {
		case b.Digest != "":
			all.Certificates[name] = s.entries[bundlePrefix+b.Digest]
		case b.exists():
			all.Certificates[name] = []byte(b.PEM)
		}
	}
	return all
}

// ForDoors returns a function that gives the front doors their certificates. The state function must return the state
// named StoreName. Callers must not modify the certificates.
func ForDoors(state func() *job.State) frontdoor.Certificates {
	var mu sync.Mutex
	var decoded *job.State
	var result frontdoor.TLS
	return func([]frontdoor.Route) frontdoor.TLS {
		mu.Lock()
		defer mu.Unlock()
		if current := state(); current != decoded {
			decoded, result = current, Read(current).tls()
		}
		return result
	}
}

// Statuses describes the certificates of a team's job, one for each host.
func (s Stored) Statuses(team string, j *job.Job, now time.Time) (all []job.CertificateStatus) {
	var claims []Claim
	for _, r := range j.Routes() {
		if r.TLS != job.TLSNone {
			claims = append(claims, claimOf(team, j, r))
		}
	}
	names, ofHost := byHost(claims)
	for _, name := range names {
		all = append(all, s.status(choose(ofHost[name], team), now))
	}
	return all
}

// Expiring describes those of a job's certificates that are due for renewal and expire within 14 days, unless ACME is renewing them.
func (s Stored) Expiring(team string, j *job.Job, now time.Time) (lines []string) {
	for _, c := range s.Statuses(team, j, now) {
		b, source := s.host(c.Host).serving()
		due := b.exists() && now.After(b.renewal()) && b.NotAfter.Sub(now) < 14*24*time.Hour
		if due && (source == job.TLSSecret || c.Problem != "") {
			why := cmp.Or(c.Problem, "nothing renews it, so put a new one into the secret "+c.Secret)
			lines = append(lines, "team "+team+"'s certificate for "+c.Host+" is valid until "+c.Expires.Format(time.DateOnly)+": "+why)
		}
	}
	return lines
}

func (s Stored) status(c Claim, now time.Time) job.CertificateStatus {
	h := s.host(c.Host)
	b, source := h.serving()
	status := job.CertificateStatus{Host: c.Host, Source: source, Issuer: b.Issuer, Starts: b.NotBefore, Expires: b.NotAfter}
	switch {
	case h.Team == "" || !h.Unused.IsZero():
		status.Problem = "the route isn't served yet"
	case h.Team != c.Team && (c.Secret != "" || h.Secret != ""):
		status.Problem = "another team had this host first, and chooses its certificate"
	case c.Secret != "" && c.Secret != h.Secret:
		status.Problem = "the secret " + c.Secret + " isn't used, because another route of this host names another one"
	case h.Secret != "":
		status.Secret, status.Problem = h.Secret, h.OwnProblem
	case h.Waiting != "":
		status.Problem = h.Waiting
	case h.Attempts.Problem != "":
		status.Problem, status.Retry = "ACME failed: "+h.Attempts.Problem, h.Attempts.next(c.Changed)
	case !b.exists() || !now.Before(b.NotAfter):
		status.Problem = "it's being ordered from the ACME server"
	}
	return status
}
