//go:build linux

package nemesis

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// theOutside is the name that the test's own server gives to the probers.
const theOutside = "outside"

// connections has the jobs in testdata/private, and whom each must reach besides itself. It must reach nobody else.
var connections = map[string][]string{
	"plain":       {theOutside, "store/proxy", "store/app"},
	"store/proxy": {theOutside, "plain", "store/app"},
	"store/app":   {theOutside, "plain", "store/proxy", "store/db"},
	"store/db":    {"store/app"},
	"pr-1/app":    {theOutside, "pr-1/db"},
	"pr-1/db":     {theOutside, "pr-1/app"},
}

// privateProbers runs a project with an internal network, a preview, and a job without private networks, all in one team.
// Each job keeps trying the addresses of all others. An address can move to another job, so only the response shows whom it has reached.
type privateProbers struct {
	*game

	hostsMu sync.Mutex
	// hosts has the latest address and port of each job, and of the outside.
	hosts map[string]string
	// kept has the pairs of jobs of which the first has failed to reach the second, while it reached all that it should.
	kept map[[2]string]bool
}

func privateLane(name string) string { return "prober " + name }

func (p *privateProbers) start() {
	p.hosts, p.kept = map[string]string{theOutside: address(outside, recordsPort)}, map[[2]string]bool{}
	p.records.HandleFunc("/name", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, theOutside) })
	p.records.HandleFunc("/private", p.next)
	p.members["shop"].start("private/jobs")
}

// next handles a job's report, which has its address and whom it has reached. It responds with the hosts to try.
func (p *privateProbers) next(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	from, report := r.URL.Query().Get("job"), strings.Fields(string(body))
	if err != nil || len(report) == 0 {
		http.Error(w, "the report is incomplete", http.StatusBadRequest)
		return
	}
	p.hostsMu.Lock()
	defer p.hostsMu.Unlock()
	p.compare(from, report[1:])
	p.hosts[from] = report[0] + ":8080"
	fmt.Fprint(w, strings.Join(slices.Collect(maps.Values(p.hosts)), ","))
}

func (p *privateProbers) compare(from string, reached []string) {
	for _, to := range reached {
		if to != from && !slices.Contains(connections[from], to) {
			p.breach(networksHold, "%s has reached %s", from, to)
		}
	}
	for _, to := range connections[from] {
		if !slices.Contains(reached, to) {
			p.note(privateLane(from), p.now(), fmt.Errorf("no answer from %s", to))
			return
		}
	}
	p.note(privateLane(from), p.now(), nil)
	for to := range p.hosts {
		if !slices.Contains(reached, to) {
			p.kept[[2]string{from, to}] = true
		}
	}
}

func (p *privateProbers) judge() {}

// whole checks that each job has reached all that it should. Without that check, a dead network would pass as isolation.
func (p *privateProbers) whole(_ context.Context, since time.Duration) error {
	for name := range connections {
		if err := p.succeeded(since, privateLane(name)); err != nil {
			return err
		}
	}
	return nil
}

func (p *privateProbers) finish(context.Context) error {
	p.hostsMu.Lock()
	defer p.hostsMu.Unlock()
	for from, allowed := range connections {
		for to := range p.hosts {
			if to != from && !slices.Contains(allowed, to) && !p.kept[[2]string{from, to}] {
				return fmt.Errorf("%s has never been kept from %s", from, to)
			}
		}
	}
	return nil
}
