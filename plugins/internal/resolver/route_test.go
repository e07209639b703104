//go:build linux

package resolver

import (
	"net/netip"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

func at(last byte) netip.Addr { return netip.AddrFrom4([4]byte{127, 1, 0, last}) }

// member returns an instance whose number is the last byte of its address.
func member(number byte, index uint32, state taskdns.State) taskdns.Member {
	return taskdns.Member{Address: at(number), Instance: uint32(number), Index: index, State: state}
}

func TestWhereAnAddressLeads(t *testing.T) {
	t.Parallel()
	const ready, unready, leaving = taskdns.Ready, taskdns.Unready, taskdns.Leaving
	type members = []taskdns.Member
	heir := taskdns.Member{Address: at(1), Instance: 9, Index: 0, State: ready}
	ended := func(to byte) route { return route{To: at(to), Ended: true} }
	refused := route{Ended: true}
	for name, c := range map[string]struct {
		rosters             []members
		anyIndex, sameIndex route
	}{
		"only not ready":           {[]members{{member(1, 1, unready), member(2, 1, ready)}}, route{}, route{}},
		"draining alone":           {[]members{{member(1, 1, leaving), member(2, 1, unready)}}, route{}, route{}},
		"draining with successor":  {[]members{{member(1, 1, leaving), member(2, 1, ready)}}, route{To: at(2)}, route{To: at(2)}},
		"out of reach":             {[]members{{member(1, 1, leaving), member(2, 0, ready)}}, route{To: at(2)}, route{}},
		"back in reach":            {[]members{{member(1, 1, leaving), member(2, 1, ready)}, {member(1, 1, ready)}}, route{}, route{}},
		"ended alone":              {[]members{{}}, refused, refused},
		"another index is ready":   {[]members{{member(2, 0, ready)}}, ended(2), refused},
		"successor is starting":    {[]members{{member(2, 1, unready)}}, refused, ended(2)},
		"same index is preferred":  {[]members{{member(2, 0, ready)}, {member(2, 0, ready), member(3, 1, ready)}}, ended(3), ended(3)},
		"others share the orphans": {[]members{{member(2, 0, ready), member(3, 2, ready)}}, ended(3), refused},
		"stand-in is kept":         {[]members{{member(2, 0, ready)}, {member(2, 0, ready), member(3, 2, ready)}}, ended(2), refused},
		"successor ends in turn":   {[]members{{member(2, 1, ready)}, {member(3, 1, ready)}}, ended(3), ended(3)},
		"last successor ends":      {[]members{{member(2, 1, ready)}, {}}, refused, refused},
		"last successor drains":    {[]members{{member(2, 1, ready)}, {member(2, 1, leaving)}}, ended(2), ended(2)},
		"another index reuses it":  {[]members{{heir, member(2, 1, ready)}}, ended(1), ended(2)},
	} {
		for scope, want := range map[taskdns.Scope]route{taskdns.AnyIndex: c.anyIndex, taskdns.SameIndex: c.sameIndex} {
			g := &given{Member: member(1, 1, ready), Scope: scope}
			for _, r := range c.rosters {
				g.follow(newRoster(r, nil))
			}
			if g.Route != want {
				t.Errorf("%s, with scope %d: got %+v, want %+v", name, scope, g.Route, want)
			}
		}
	}
}

// A DNS answer can name an instance that's newer than the roster (the resolver's list of instances). If the schedulers then
// stop, the roster never gets that instance. The instance must not count as ended just because it's missing.
func TestRosterOlderThanTheAnswerEndsNothing(t *testing.T) {
	t.Parallel()
	r := newRoster([]taskdns.Member{member(2, 0, taskdns.Ready)}, nil)
	r.heard = time.Now().Add(-time.Hour)
	g := &given{Member: member(1, 0, taskdns.Ready), At: r.heard.Add(time.Millisecond)}
	if g.follow(r); g.Route != (route{}) {
		t.Errorf("got %+v, want no redirect", g.Route)
	}
}

func TestRefusalEndsButTheAddressLasts(t *testing.T) {
	t.Parallel()
	g := &given{Member: member(1, 0, taskdns.Ready)}
	want := func(after time.Duration, want route, members ...taskdns.Member) {
		t.Helper()
		r := newRoster(members, nil)
		r.heard = r.heard.Add(after)
		if g.follow(r); g.Route != want {
			t.Errorf("after %v, got %+v, want %+v", after, g.Route, want)
		}
	}
	want(0, route{Ended: true})
	want(refusalTime/2, route{Ended: true})
	want(refusalTime, route{})
	want(2*refusalTime, route{})
	want(3*refusalTime, route{To: at(2), Ended: true}, member(2, 0, taskdns.Ready))
	want(4*refusalTime, route{Ended: true})
}
