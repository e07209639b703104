//go:build linux

package resolver

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// rosterLag is how long a job's instance list (roster) may lag behind a DNS answer. After that, an unlisted instance counts as ended.
const rosterLag = 2 * time.Second

// refusalTime is how long an address refuses connections after its instance has ended without a successor. After that
// time, clients are probably trying to reach the address's next owner.
const refusalTime = 10 * time.Minute

// route says where packets for an address go. The zero value sends them to the address's original instance.
type route struct {
	// To is the address of the instance that has taken over from the original one (its successor), if any.
	To netip.Addr `json:"to,omitzero"`
	// Ended is set once the original instance is gone. Any job could get the address next, so connections are refused unless To is set.
	Ended bool `json:"ended,omitempty"`
}

// given is an address that a container received in a DNS answer. Other releases read this struct, so only add fields.
type given struct {
	taskdns.Member
	taskdns.Service

	Scope taskdns.Scope `json:"scope"`
	Route route         `json:"route"`
	// At is when the address last appeared in an answer.
	At time.Time `json:"at"`
	// VacantSince is when the route became Ended without a successor. Otherwise, it's zero.
	VacantSince time.Time `json:"vacant_since,omitzero"`

	listed bool   // whether the instance has ever appeared in a roster
	losses uint64 // the value of roster.losses when this route was last updated
}

// roster is an immutable snapshot of a job's instances.
type roster struct {
	byAddress map[netip.Addr][]taskdns.Member // an instance that was lost can share its address with a new one
	byIndex   map[uint32][]taskdns.Member
	ready     []taskdns.Member
	// tag identifies the roster to the schedulers, which send a roster only if its tag differs.
	tag string
	// heard is when a scheduler last confirmed the roster.
	heard time.Time
	// losses counts the addresses that the job has lost. It starts at 1, because the job may have lost some before the watch began.
	losses uint64
}

func newRoster(members []taskdns.Member, previous *roster) *roster {
	r := &roster{byAddress: map[netip.Addr][]taskdns.Member{}, byIndex: map[uint32][]taskdns.Member{}}
	r.heard, r.losses = time.Now(), 1
	for _, m := range members {
		r.byAddress[m.Address] = append(r.byAddress[m.Address], m)
		r.byIndex[m.Index] = append(r.byIndex[m.Index], m)
		if isReady(m) {
			r.ready = append(r.ready, m)
		}
	}
	if previous != nil {
		r.losses = previous.losses
		for address := range previous.byAddress {
			if r.byAddress[address] == nil {
				r.losses++
			}
		}
	}
	return r
}

func isReady(m taskdns.Member) bool   { return m.State == taskdns.Ready }
func isStaying(m taskdns.Member) bool { return m.State != taskdns.Leaving }

func firstAddress(members []taskdns.Member, wanted func(taskdns.Member) bool) netip.Addr {
	if n := slices.IndexFunc(members, wanted); n >= 0 {
		return members[n].Address
	}
	return netip.Addr{}
}

func (g *given) follow(r *roster) {
	holders := r.byAddress[g.Address]
	own := slices.IndexFunc(holders, func(m taskdns.Member) bool { return m.Instance == g.Instance })
	g.listed = g.listed || own >= 0
	switch {
	case own >= 0 && isStaying(holders[own]):
		g.Route = route{}
	case own >= 0:
		g.Route = route{To: g.readySuccessor(r)}
	case g.listed || g.Route.Ended || r.heard.Sub(g.At) >= rosterLag:
		g.Route = route{To: cmp.Or(g.readySuccessor(r), g.lastResort(r)), Ended: true}
	}
	g.limitRefusal(r.heard)
}

// limitRefusal resets a route once it has been refusing connections for refusalTime. A new instance can still take over the address later.
func (g *given) limitRefusal(now time.Time) {
	switch {
	case g.Route != route{Ended: true}:
		g.VacantSince = time.Time{}
	case g.VacantSince.IsZero():
		g.VacantSince = now
	case now.Sub(g.VacantSince) >= refusalTime:
		g.Route = route{}
	}
}

// readySuccessor picks a ready instance to take over the address. To spread the load, it prefers the original instance's index.
func (g *given) readySuccessor(r *roster) netip.Addr {
	sameIndex := firstAddress(r.byIndex[g.Index], isReady)
	if g.Scope != taskdns.AnyIndex || len(r.ready) == 0 {
		return sameIndex
	}
	heir := firstAddress(r.byAddress[g.Address], isReady) // another instance of the job may now have the same address
	current := firstAddress(r.byAddress[g.Route.To], isReady)
	return cmp.Or(heir, sameIndex, current, r.ready[int(g.Index)%len(r.ready)].Address)
}

// lastResort returns where to send an ended instance's traffic while no successor is ready. With the scope AnyIndex, it
// keeps the current successor. Otherwise, it prefers an instance with the same index even if that instance isn't ready,
// because instances often need to reach each other before they become ready.
func (g *given) lastResort(r *roster) netip.Addr {
	if g.Scope == taskdns.AnyIndex {
		return firstAddress(r.byAddress[g.Route.To], func(taskdns.Member) bool { return true })
	}
	isCurrent := func(m taskdns.Member) bool { return m.Address == g.Route.To }
	return cmp.Or(firstAddress(r.byIndex[g.Index], isStaying), firstAddress(r.byIndex[g.Index], isCurrent))
}
