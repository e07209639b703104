//go:build linux

package nemesis

import (
	"fmt"
	"net/http"
	"sync"
	"time"
)

// project has what the tasks of the jobs in testdata/project report about themselves.
type project struct {
	*game

	reportsMu sync.Mutex
	// instances and migrations are by task ID.
	instances  map[string]sighting
	migrations map[string]*migration
	// migrated has the commits whose migration has succeeded.
	migrated map[string]bool
	strays   []stray
}

// sighting says that an instance was alive at some time in a period. A fault can delay a report, so its arrival alone would prove nothing.
type sighting struct {
	period

	task, commit string
	machine      int
}

// stray is an instance that has run another commit while a release was current.
type stray struct {
	sighting

	current int
}

// migration is one attempt to migrate. Its period lasts from its first report to its latest.
type migration struct {
	period

	machine int
	// state is "running", "succeeded", "failed" or "killed".
	state string
}

func (p *project) listen() {
	p.instances, p.migrations, p.migrated = map[string]sighting{}, map[string]*migration{}, map[string]bool{}
	p.records.HandleFunc("/app/instance", p.noteInstance)
	p.records.HandleFunc("/app/migration", p.noteMigration)
}

// noteInstance answers with the time, which the instance repeats in its next report.
func (p *project) noteInstance(w http.ResponseWriter, r *http.Request) {
	after, _ := time.ParseDuration(r.FormValue("after")) // it's 0 if the instance has got no answer
	seen := sighting{period{after, p.now()}, r.FormValue("task"), r.FormValue("commit"), machineNamed(r.FormValue("host"))}
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	if !p.migrated[seen.commit] {
		p.breach(releasesWhole, "%s runs, although its migration hasn't succeeded", seen.task)
	}
	if seen.from >= p.instances[seen.task].from {
		p.instances[seen.task] = seen
	}
	fmt.Fprint(w, seen.to)
}

func (p *project) noteMigration(_ http.ResponseWriter, r *http.Request) {
	task, state := r.FormValue("task"), r.FormValue("state")
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	if p.migrations[task] == nil {
		p.migrations[task] = &migration{period{p.now(), p.now()}, machineNamed(r.FormValue("host")), state}
	}
	if m := p.migrations[task]; m.state == "running" && state != "running" {
		m.to, m.state = p.now(), state
		p.add("migrations", event{m.period, state, true})
	}
	if state == "succeeded" {
		p.migrated[r.FormValue("commit")] = true
	}
}

func (p *project) countMigrations() int {
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	return len(p.migrations)
}

// aliveAfter returns the instances that are known to have been alive after a time.
func (p *project) aliveAfter(at time.Duration) (alive []sighting) {
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	for _, seen := range p.instances {
		if seen.from > at {
			alive = append(alive, seen)
		}
	}
	return alive
}

// addStrays keeps some instances for judge, because only the game's own goroutine may read which faults there were.
func (p *project) addStrays(instances []sighting, current int) {
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	for _, seen := range instances {
		p.strays = append(p.strays, stray{seen, current})
	}
}

// judge reports the strays and the killed migrations that no fault explains.
func (p *project) judge() {
	const killTime = 15 * time.Second // for an instance that returns after the scheduler has given up on it
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	for _, i := range p.strays {
		if lately := (period{i.from - killTime, i.to}); !affects(p.longRounds, 0, lately) && !affects(p.absences, i.machine, lately) {
			p.breach(releasesWhole, "release %d was current at %s, but %s ran the commit %.10s", i.current, p.clock(i.to), i.task, i.commit)
		}
	}
	for task, m := range p.migrations {
		if m.state == "killed" && !p.mayEndTask(m.machine, m.period) {
			p.breach(releasesWhole, "the migration %s was killed at %s", task, p.clock(m.to))
		}
	}
}

// migrationsEnded returns an error if a migration has fallen silent, and no fault explains that.
func (p *project) migrationsEnded() error {
	p.reportsMu.Lock()
	defer p.reportsMu.Unlock()
	for task, m := range p.migrations {
		if m.state == "running" && !p.mayEndTask(m.machine, period{m.from, m.from + recoveryTime}) {
			return fmt.Errorf("the migration %s began at %s, and hasn't ended", task, p.clock(m.from))
		}
	}
	return nil
}

// mayEndTask reports whether a fault could end a task on a machine during a period.
func (g *game) mayEndTask(machine int, p period) bool {
	return affects(g.harms, machine, p) || affects(g.longRounds, 0, p)
}
