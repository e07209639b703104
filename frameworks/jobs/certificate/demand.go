package certificate

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/frontdoor"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Claim is a route's request for a certificate.
type Claim struct {
	Team, Host string
	// Secret is the team's secret with the certificate, or "" for ACME.
	Secret string
	// Changed is when the route's job last changed.
	Changed time.Time
}

// Demand is the Keeper's input: the certificates that the jobs of all teams need.
type Demand struct {
	// Claims has a claim for each served route, oldest first. If a team names several secrets for a host, the first one wins.
	Claims []Claim
	// ACME is nil while ACME is off.
	ACME *job.ACME
	// Doors has the HTTP addresses of the ready front doors.
	Doors []string
	// Compromise is the latest job.CompromiseNote. The ACME account and the certificates from before it are replaced.
	Compromise string
}

// DemandOf computes the Demand from the teams' states. If several front doors have ACME settings, the first by team and job name wins.
func DemandOf(states map[string]*job.State) (d Demand) {
	routes := frontdoor.Routes(states)
	slices.SortStableFunc(routes, func(a, b frontdoor.Route) int { return a.Since.Compare(b.Since) })
	for _, r := range routes {
		if r.TLS != job.TLSNone {
			d.Claims = append(d.Claims, claimOf(r.Team, states[r.Team].Job(r.Job), r.Route))
		}
	}
	for _, team := range slices.Sorted(maps.Keys(states)) {
		d.Compromise = max(d.Compromise, states[team].Notes[job.CompromiseNote])
		for _, j := range states[team].Jobs() {
			if door := j.Spec().Task.FrontDoor; door != nil && !j.Stopped {
				d.ACME = cmp.Or(d.ACME, door.ACME)
				d.Doors = append(d.Doors, doorAddresses(states[team], j)...)
			}
		}
	}
	return d
}

func doorAddresses(state *job.State, j *job.Job) (all []string) {
	for i := range state.InstancesFrom(j.Name, 0) {
		if door := j.TaskOf(i).FrontDoor; door != nil && i.Serving() {
			all = append(all, net.JoinHostPort(i.Address, strconv.Itoa(door.HTTPPort)))
		}
	}
	return all
}

func claimOf(team string, j *job.Job, r job.Route) Claim {
	return Claim{Team: team, Host: r.Host, Secret: r.Secret, Changed: j.Current().Time}
}

func byHost(all []Claim) (names []string, claims map[string][]Claim) {
	claims = map[string][]Claim{}
	for _, c := range all {
		if claims[c.Host] == nil {
			names = append(names, c.Host)
		}
		claims[c.Host] = append(claims[c.Host], c)
	}
	return names, claims
}

// choose returns the claim that decides a host's certificate. Teams that share a host must share its certificate,
// because TLS picks a certificate before the path is known. The team that had the host first wins, so that a newcomer
// can't break that team's clients with a bad certificate.
func choose(claims []Claim, team string) Claim {
	chosen := claims[max(0, slices.IndexFunc(claims, func(c Claim) bool { return c.Team == team }))]
	for _, c := range claims {
		if c.Team == chosen.Team {
			chosen.Secret = cmp.Or(chosen.Secret, c.Secret)
		}
		if c.Changed.After(chosen.Changed) {
			chosen.Changed = c.Changed
		}
	}
	return chosen
}
