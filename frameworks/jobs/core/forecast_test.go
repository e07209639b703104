package core

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestForecast(t *testing.T) {
	t.Parallel()
	inTurns := func(s *job.Spec) { s.MaxParallel = 2 }
	for name, tt := range map[string]struct {
		// The first job starts on two agents with 8 GPUs each, and the others wait.
		jobs []job.Spec
		// minutes maps each job to its estimated wait in minutes, rounded down.
		minutes map[string]int
	}{
		"one after another": {
			[]job.Spec{batchJob("a", 2, 8, 9999, timeout(600)), batchJob("b", 2, 8, 9, ganged, timeout(1200)), batchJob("c", 1, 8, 9)},
			map[string]int{"b": 10, "c": 30},
		},
		"side by side": {
			[]job.Spec{batchJob("a", 2, 8, 9999, timeout(600)), batchJob("b", 1, 8, 9, timeout(1200)), batchJob("c", 1, 8, 9)},
			map[string]int{"b": 10, "c": 10},
		},
		"behind a job that starts in two waves": {
			[]job.Spec{batchJob("a", 2, 8, 9999, timeout(600)), batchJob("b", 4, 8, 9, timeout(1200)), batchJob("c", 1, 8, 9)},
			map[string]int{"b": 10, "c": 50},
		},
		"behind a waiting job without a timeout": {
			[]job.Spec{batchJob("a", 2, 8, 9999, timeout(600)), batchJob("b", 2, 8, 9, ganged), batchJob("c", 1, 8, 9)},
			map[string]int{"b": 10},
		},
		"behind a running job without a timeout": {[]job.Spec{batchJob("a", 2, 8, 9999), batchJob("b", 1, 8, 9)}, nil},
		"behind an array":                        {[]job.Spec{batchJob("a", 9, 8, 9999, timeout(600), inTurns), batchJob("b", 1, 8, 9)}, nil},
		"behind jobs that never fit": {
			[]job.Spec{batchJob("a", 2, 8, 9999, timeout(600)), batchJob("b", 3, 8, 9, ganged), batchJob("c", 1, 9, 9), batchJob("d", 1, 8, 9)},
			map[string]int{"d": 10},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 2, 1)
			team := m.teams[0]
			for _, s := range tt.jobs {
				m.submit(team, s)
				m.pass(1)
			}
			m.pass(4)
			got := map[string]int{}
			for name, start := range team.Queue.Forecast() {
				got[name] = int(start.Sub(m.now.Add(-10*time.Second)) / time.Minute)
			}
			if !maps.Equal(got, tt.minutes) {
				t.Errorf("got %v, want %v", got, tt.minutes)
			}
		})
	}
}

// If all gangs in the queue end within their timeouts, no gang starts later than its estimate.
func TestForecastHolds(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		m := newMarket(t, seed, 8, 1)
		team := m.teams[0]
		for n := range 20 {
			seconds := 30 + m.random.IntN(60)
			m.submit(team, batchJob(fmt.Sprint("j", n), 1+m.random.IntN(6), 8, seconds, ganged, timeout(seconds+5)))
		}
		m.pass(15)
		starts := team.Queue.Forecast()
		if got, want := slices.Sorted(maps.Keys(starts)), slices.Sorted(maps.Keys(team.state.Positions())); len(want) < 10 || !slices.Equal(got, want) {
			t.Fatalf("seed %d: there are estimates for %v, and %v wait", seed, got, want)
		}
		m.finish(3000)
		for name, estimate := range starts {
			if late := team.started[name].Sub(estimate); late > 0 {
				t.Errorf("seed %d: %s started %v after its estimate", seed, name, late)
			}
		}
	}
}
