//go:build linux

package nemesis

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"
)

// rule is a promise from docs/guarantees.md.
type rule string

const (
	changesLast    rule = "no acknowledged change is lost or undone"
	rowsLast       rule = "no committed row is lost, and a volume never has two writers or starts empty"
	copiesExact    rule = "a volume's files come through each move, backup and restore, and a pushed image runs as it was sent"
	releasesWhole  rule = "once a deployment has ended, every instance runs the current release, and no deployment kills a migration"
	settingsHold   rule = "all machines end up with one confirmed revision of the cluster's file, and none keeps a bad one"
	operationsHold rule = "an upgrade and a rotation succeed, and leave only the new programs and keys in use"
	runsCount      rule = "nothing runs more often than it should, and every index of an array succeeds"
	teamsApart     rule = "no team reaches the other's containers"
	networksHold   rule = "no job reaches into or out of a preview, or across private networks"
	clientsServed  rule = "with one machine sick, clients are served again within 20 s"
	strengthReturn rule = "the cluster returns to full strength without a command"
	statusHonest   rule = "mezzo status never says healthy once clients have failed for 20 s"
	daemonsSound   rule = "each epoch has one leader, and no daemon panics or ends without a reason"
)

// workload is a part of what runs on the cluster, with its clients.
type workload interface {
	// start submits its jobs, and starts its clients.
	start()
	// judge reports the rules that were broken so far. It's called every few seconds, and makes no requests.
	judge()
	// whole returns an error unless the workload is at full strength, and has worked since the given time.
	whole(ctx context.Context, since time.Duration) error
	// finish returns an error if the workload still has work to complete before the test run can end.
	finish(ctx context.Context) error
}

// game is one run of the test.
type game struct {
	*world
	*timeline

	workloads []workload
	database  *database
	// settings is nil in short games.
	settings *settings
	// records handles the HTTP requests in which tasks report what they do.
	records *http.ServeMux
	// sicknesses are the periods with a single fault that affected at most one machine. harms are the periods in which a fault
	// could end a machine's tasks. absences are the periods in which a machine had left the cluster.
	sicknesses, harms, absences []sickness
	// longRounds are the periods in which a round had lasted so long that the master might give up on any machine. Their machine is 0.
	longRounds []sickness
	// tunnelCuts has the times at which a machine lost only its tunnel.
	tunnelCuts []time.Duration
	// outdated is set while the cluster runs the latest release, before its upgrade.
	outdated bool
	// wanted is a rule that ends the game early if it's broken. It may be empty.
	wanted rule
	// stopping is closed when clients should stop starting new work. done is closed when they must exit.
	stopping, done chan struct{}
	clients        sync.WaitGroup

	mu     sync.Mutex
	broken map[rule][]string
	// repaired is closed and replaced when a round's faults end.
	repaired chan struct{}
}

// sickness is a period in which a machine had a fault, or was recovering from it. If the fault affected no machine, machine is 0.
type sickness struct {
	period

	machine int
}

// affects reports whether the list has a period for the given machine that overlaps p.
func affects(all []sickness, machine int, p period) bool {
	return slices.ContainsFunc(all, func(s sickness) bool { return s.machine == machine && s.overlap(p) >= 0 })
}

func newGame(t *testing.T, bin, reports string) *game {
	t.Helper()
	g := &game{
		timeline: &timeline{began: time.Now(), lanes: map[string][]event{}},
		records:  http.NewServeMux(), broken: map[rule][]string{},
		stopping: make(chan struct{}), done: make(chan struct{}), repaired: make(chan struct{}),
	}
	g.world = newWorld(t, bin, reports)
	g.database = &database{game: g}
	g.workloads = []workload{
		g.database, &web{game: g}, &probers{game: g}, &cron{game: g}, &arrays{game: g}, &gang{game: g},
		&changes{game: g}, &launcher{game: g}, &daemons{game: g}, &proxies{game: g}, &etcd{game: g},
		&afterUpgrade{game: g, workload: &privateProbers{game: g}},
	}
	newServer(t, recordsPort, g.records).Start()
	return g
}

// addCopies adds the workloads for the rule copiesExact. Short games leave them out.
func (g *game) addCopies() {
	for _, w := range []workload{&files{game: g}, &pushes{game: g}} {
		g.workloads = append(g.workloads, &afterUpgrade{game: g, workload: w})
	}
}

// addReleases adds the workload for the rule releasesWhole. Short games leave it out.
func (g *game) addReleases() {
	g.workloads = append(g.workloads, &afterUpgrade{game: g, workload: &releases{game: g, project: &project{game: g}}})
}

// addSettings adds the workload for the rule settingsHold. Short games leave it out.
func (g *game) addSettings() {
	g.settings = &settings{game: g}
	g.workloads = append(g.workloads, g.settings)
}

// breach reports that a rule was broken. The same report counts only once.
func (g *game) breach(r rule, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.Contains(g.broken[r], text) {
		return
	}
	g.broken[r] = append(g.broken[r], text)
	g.t.Logf("%s BROKEN: %s: %s", g.clock(g.now()), r, text)
	g.note("broken rules", g.now(), fmt.Errorf("%s: %s", r, text))
}

// judge checks all rules, and reports whether the game can go on.
func (g *game) judge() bool {
	for _, w := range g.workloads {
		w.judge()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.broken[g.wanted]) == 0
}

// client calls run in a new goroutine. It cancels run's context when the test run ends.
func (g *game) client(run func(ctx context.Context)) {
	ctx, cancel := context.WithCancel(g.t.Context())
	g.clients.Go(func() { run(ctx) })
	g.clients.Go(func() {
		<-g.done
		cancel()
	})
}

// repeat starts a client that repeats a request, and records the results in the given lane of the timeline. It shortens its pause
// after a failure, or when faults end, so that the test soon sees that the cluster has recovered.
func (g *game) repeat(lane string, pause time.Duration, request func(ctx context.Context) error) {
	g.client(func(ctx context.Context) {
		for {
			repaired, from := g.nextRepair(), g.now()
			err := request(ctx)
			if ctx.Err() != nil {
				return
			}
			g.note(lane, from, err)
			wait := pause
			if err != nil {
				wait = min(pause, time.Second)
			}
			select {
			case <-ctx.Done():
			case <-repaired:
			case <-time.After(wait):
			}
		}
	})
}

// pause waits for a while, and reports whether clients may still begin new work.
func (g *game) pause(d time.Duration) bool {
	select {
	case <-g.stopping:
	case <-g.done:
	case <-time.After(d):
		return true
	}
	return false
}

func (g *game) nextRepair() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.repaired
}

func (g *game) announceRepair() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.repaired)
	g.repaired = make(chan struct{})
}

// serving returns an error unless enough instances of a service get requests.
func serving(ctx context.Context, who *login, name string, want int) error {
	s, err := who.status(ctx, name)
	if err == nil && s.Serving < want {
		return fmt.Errorf("%d of the %d instances of %s serve: %s %s", s.Serving, want, name, s.Waiting, s.NotReady)
	}
	return err
}
