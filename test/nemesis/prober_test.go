//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

// probers runs one container for each team on every machine. Each prober serves its team's name, and keeps trying to fetch the other
// probers' team names. An address can move from one team to the other, so only the response shows which team a prober reached.
type probers struct {
	*game

	addressMu sync.Mutex
	// addresses has the latest address of each prober, by its team and machine.
	addresses map[prober]string
	// refused counts the failed attempts to reach the other team.
	refused int
}

type prober struct{ team, host string }

func proberLane(team string) string { return "prober of " + team }

func (p *probers) start() {
	p.addresses = map[prober]string{}
	p.records.HandleFunc("/prober", p.next)
	for team, member := range p.members {
		member.start("prober", "--set", "team="+team)
	}
}

// next handles a prober's report on its last target, and responds with the next target's address and team.
func (p *probers) next(w http.ResponseWriter, r *http.Request) {
	from := prober{r.FormValue("team"), r.FormValue("host")}
	p.addressMu.Lock()
	defer p.addressMu.Unlock()
	switch got, owner := r.FormValue("got"), r.FormValue("owner"); {
	case got == from.team:
		p.note(proberLane(from.team), p.now(), nil)
	case got != "":
		p.breach(teamsApart, "the prober of %s on %s has reached a container of %s", from.team, from.host, got)
	case owner == from.team:
		p.note(proberLane(from.team), p.now(), errors.New("no answer from its own team"))
	case owner != "":
		p.refused++
	}
	p.addresses[from] = r.FormValue("address")
	others := slices.DeleteFunc(slices.Collect(maps.Keys(p.addresses)), func(other prober) bool { return other == from })
	if len(others) > 0 {
		to := others[rand.IntN(len(others))]
		fmt.Fprintln(w, p.addresses[to], to.team)
	}
}

func (p *probers) judge() {}

// whole checks that all probers are serving, and that each team has reached its own probers. Without that check, a
// dead network would pass as isolation.
func (p *probers) whole(ctx context.Context, since time.Duration) error {
	for team, member := range p.members {
		if err := errors.Join(p.succeeded(since, proberLane(team)), serving(ctx, member, "prober", machines)); err != nil {
			return err
		}
	}
	return nil
}

func (p *probers) finish(context.Context) error {
	p.addressMu.Lock()
	defer p.addressMu.Unlock()
	if p.refused == 0 {
		return errors.New("no prober has been kept from the other team")
	}
	return nil
}
