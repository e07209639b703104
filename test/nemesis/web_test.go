//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// outageLimit is how long clients' requests may keep failing.
	outageLimit = 20 * time.Second
	// servedAgain is how many requests in a row must succeed to end an outage. That is two for each instance.
	servedAgain = 6
	instances   = 3
)

// web is the shop's service. Clients get pages and place orders through every front door, while a developer keeps deploying.
type web struct{ *game }

func pagesLane(door int) string  { return fmt.Sprint("pages through m", door) }
func ordersLane(door int) string { return fmt.Sprint("orders through m", door) }

func (w *web) start() {
	w.members[shop].start("web")
	for door := 1; door <= machines; door++ {
		w.repeat(pagesLane(door), time.Second, func(ctx context.Context) error {
			page, err := visit(ctx, http.MethodGet, door, "/")
			if err == nil && page != shop {
				return fmt.Errorf("the page is %q", page)
			}
			return err
		})
		w.repeat(ordersLane(door), 1500*time.Millisecond, func(ctx context.Context) error { return w.database.order(ctx, door) })
	}
	w.client(w.keepDeploying)
	w.client(w.watchStatus)
}

// visit makes a request through a front door, on a new connection.
func visit(ctx context.Context, method string, door int, path string) (string, error) {
	return request(ctx, method, "http://"+ip(door)+path, "")
}

// request makes a request on a new connection, and returns the answer's body.
func request(ctx context.Context, method, url, content string) (string, error) {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(content))
	if err != nil {
		return "", err
	}
	r.Host = "shop.test"
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return strings.TrimSpace(string(body)), err
}

// keepDeploying starts a rolling update now and then, unless one is under way.
func (w *web) keepDeploying(ctx context.Context) {
	for version := int64(1); w.pause(40 * time.Second); version++ {
		from := w.now()
		s, err := w.members[shop].status(ctx, "web")
		if err == nil && s.Deployment.Phase.Active() {
			continue
		}
		if err == nil {
			err = w.members[shop].submit(ctx, "web", version, job.Submission{})
		}
		w.note("deployments", from, err)
	}
}

// watchStatus runs `mezzo status` repeatedly while any clients are in an outage that has lasted too long.
func (w *web) watchStatus(ctx context.Context) {
	for w.pause(2 * time.Second) {
		if w.failing(w.now()) {
			_, _ = w.askStatus(ctx) // askStatus records the result on the timeline, where judgeLane checks it later
		}
	}
}

func (w *web) lanes() (all []string) {
	for door := 1; door <= machines; door++ {
		all = append(all, pagesLane(door), ordersLane(door))
	}
	return all
}

// failing reports whether some clients are in an outage that has lasted for too long.
func (w *web) failing(now time.Duration) bool {
	for _, lane := range w.lanes() {
		all, open := outages(w.events(lane))
		if open && now >= all[len(all)-1].from+outageLimit {
			return true
		}
	}
	return false
}

// outages returns the periods in which requests kept failing. Each runs from the start of the first failed request to
// the start of the last. open reports whether the last outage may still be in progress. Failures before the first
// success don't count, because the service hadn't started yet.
func outages(requests []event) (all []period, open bool) {
	started, successes := false, 0
	for _, e := range requests {
		switch {
		case e.problem == "":
			started = true
			successes++
			open = open && successes < servedAgain
		case open:
			all[len(all)-1].to = e.from
			successes = 0
		case started:
			all = append(all, period{e.from, e.from})
			open, successes = true, 0
		}
	}
	return all, open
}

func (w *web) judge() {
	for door := 1; door <= machines; door++ {
		w.judgeLane(pagesLane(door), door, door)
		w.judgeLane(ordersLane(door), door, w.database.machine)
	}
}

// judgeLane checks the outages of clients that depend on two machines: one for the front door, and one for the data.
// They may be the same.
func (w *web) judgeLane(lane string, door, data int) {
	w.judgeOutages(lane, func(s sickness) bool { return s.machine == door || s.machine == data })
	all, _ := outages(w.events(lane))
	for _, o := range all {
		if affects(w.absences, door, o) {
			continue // the operator removed this front door on purpose, so the outage doesn't count
		}
		for _, answer := range w.events(statusLane) {
			if answer.problem == "" && answer.from >= o.from+outageLimit && failedAround(w.events(lane), answer.period, o) {
				w.breach(statusHonest, "%s kept failing from %s, and the status was healthy at %s", lane, w.clock(o.from), w.clock(answer.from))
				break
			}
		}
	}
}

// judgeOutages checks the outages of one lane (a series of client requests). It reports an outage that lasts longer than
// outageLimit during a fault, including the recovery from that fault. It ignores the faults for which excuses returns true.
func (g *game) judgeOutages(lane string, excuses func(sickness) bool) {
	all, _ := outages(g.events(lane))
	for _, o := range all {
		for _, s := range g.sicknesses {
			if o.overlap(s.period) > outageLimit && !excuses(s) {
				g.breach(clientsServed, "%s kept failing from %s, during the fault of %s", lane, g.clock(o.from), g.clock(s.from))
			}
		}
	}
}

// served returns an error unless a lane's clients have succeeded since the given time, and their last outage is over.
func (g *game) served(lane string, since time.Duration) error {
	if _, open := outages(g.events(lane)); open {
		return fmt.Errorf("%s still fail", lane)
	}
	return g.succeeded(since, lane)
}

// failedAround reports whether an outage has failed requests both just before p and just after it. If it doesn't, the
// service may have been working during p.
func failedAround(requests []event, p, outage period) bool {
	const margin = 6 * time.Second // long enough for a client to send a request to every instance
	failedIn := func(from, to time.Duration) bool {
		return slices.ContainsFunc(requests, func(e event) bool { return e.problem != "" && e.from >= from && e.from <= min(to, outage.to) })
	}
	return failedIn(p.from-margin, p.from) && failedIn(p.to, p.to+margin)
}

func (w *web) whole(ctx context.Context, since time.Duration) error {
	for _, lane := range w.lanes() {
		if err := w.served(lane, since); err != nil {
			return err
		}
	}
	return serving(ctx, w.members[shop], "web", instances)
}

func (w *web) finish(ctx context.Context) error {
	s, err := w.members[shop].status(ctx, "web")
	if err == nil && (s.Deployment.Phase.Active() || s.Serving != instances) {
		return fmt.Errorf("%d instances of web serve, and its deployment is %+v", s.Serving, s.Deployment)
	}
	return err
}

func TestOutageOutlastsSomeSuccesses(t *testing.T) {
	var requests []event
	for i, result := range "--+-++-++-++++++-+" {
		requests = append(requests, event{period: period{from: time.Duration(i)}, problem: strings.Trim(string(result), "+")})
	}
	all, open := outages(requests)
	if len(all) != 2 || all[0] != (period{3, 9}) || all[1] != (period{16, 16}) || !open {
		t.Errorf("got the outages %v, and open is %t", all, open)
	}
}
