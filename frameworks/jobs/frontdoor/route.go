// Package frontdoor turns the routes of all teams into HAProxy's configuration files. It does no I/O. From the
// scheduler's packages, it imports only job.
package frontdoor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Route is a route of a team's job.
type Route struct {
	job.Route

	Team, Job string
	// Since is when the job acquired this host and path.
	Since time.Time
}

// TLS is what front doors need for HTTPS.
type TLS struct {
	// Thumbprint identifies the ACME account's key. Front doors use it to answer HTTP-01 challenges for routes with TLSACME.
	Thumbprint string
	// Certificates maps each host to its certificate, chain and private key, in PEM. Never log or display the values.
	Certificates map[string][]byte
}

// Certificates returns the TLS data for the routes being served. It's called whenever the store changes, so it must be quick.
type Certificates func(routes []Route) TLS

// Routes returns the routes to serve, sorted by host, path and TCP port. The states are keyed by team name. If several
// jobs have the same route, the job that got the route first keeps it.
func Routes(states map[string]*job.State) (all []Route) {
	for team, state := range states {
		for _, j := range state.Jobs() {
			for _, r := range j.Routes() {
				if r.Valid() { // Normalize has validated the route, but the proxy's files must not rely on that
					all = append(all, Route{Route: r, Team: team, Job: j.Name, Since: j.RoutedSince(r)})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b Route) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path), cmp.Compare(a.TCPPort, b.TCPPort), a.Since.Compare(b.Since),
			cmp.Compare(a.Team, b.Team), cmp.Compare(a.Job, b.Job))
	})
	return slices.CompactFunc(all, func(a, b Route) bool { return a.Same(b.Route) })
}

// holderFor describes who holds the route, in a message for the given team. It doesn't reveal the job names of other teams.
func (r Route) holderFor(team string) string {
	if r.Team == team {
		return "the job " + r.Job
	}
	return "another team"
}

// Conflict returns an error if a team's submission asks for a route that another job holds. To move a route between two
// of its own jobs, a team can submit both jobs together.
func Conflict(held []Route, team string, s job.Submission) error {
	holders, submitted := map[string]Route{}, map[string]bool{}
	for _, spec := range s.Jobs {
		submitted[spec.Name] = true
	}
	for _, name := range s.Stop {
		submitted[name] = true
	}
	for _, r := range held {
		if r.Team != team || !submitted[r.Job] {
			holders[r.String()] = r
		}
	}
	for _, r := range Claims(team, s) {
		if other, taken := holders[r.String()]; taken && (other.Team != team || other.Job != r.Job) {
			return r.conflictWith(other)
		}
		holders[r.String()] = r
	}
	return nil
}

func (r Route) conflictWith(holder Route) error {
	advice := "choose another host or path"
	if r.IsTCP() {
		advice = "choose another tcp_port"
	}
	return fmt.Errorf("%w: job %q: the route %s belongs to %s; %s", job.ErrConflict, r.Job, r, holder.holderFor(r.Team), advice)
}

// Claims returns the routes that a team's submission asks for.
func Claims(team string, s job.Submission) (all []Route) {
	for _, spec := range s.Jobs {
		for _, r := range spec.Routes {
			all = append(all, Route{Route: r, Team: team, Job: spec.Name})
		}
	}
	return all
}
