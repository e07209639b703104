// Package frontdoor turns the routes of all teams into the files of HAProxy. It does no I/O, and of the scheduler it imports only
// packages job and discovery.
package frontdoor

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Route is a route of a team's job.
type Route struct {
	job.Route

	Team, Job string
	// Since is the time of the earliest stored version since which the job has had the host and the path.
	Since time.Time
}

// TLS is what front doors need for HTTPS.
type TLS struct {
	// Thumbprint is that of the ACME account's key. With it, the doors answer HTTP-01 challenges for the hosts of routes with TLSACME.
	Thumbprint string
	// Certificates has, by host, a certificate, its chain and its private key, in PEM. Never show them.
	Certificates map[string][]byte
}

// Certificates returns the TLS for the routes that are served. It's called at every change of the store, so it must be quick.
type Certificates func(routes []Route) TLS

// Routes returns the routes to serve, sorted by host and path. states has the teams by their names. If several jobs have the same host and
// path, the job that has had them the longest keeps them.
func Routes(states map[string]*job.State) (all []Route) {
	for team, state := range states {
		for _, j := range state.Jobs() {
			for _, r := range j.Routes() {
				all = append(all, Route{Route: r, Team: team, Job: j.Name, Since: j.RoutedSince(r)})
			}
		}
	}
	slices.SortFunc(all, func(a, b Route) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path), a.Since.Compare(b.Since),
			cmp.Compare(a.Team, b.Team), cmp.Compare(a.Job, b.Job))
	})
	return slices.CompactFunc(all, func(a, b Route) bool { return a.Same(b.Route) })
}
