package core

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// submitAs submits jobs to the first team on behalf of a person. It doesn't run the simulation.
func (m *market) submitAs(person string, specs ...job.Spec) {
	m.Helper()
	m.author = person
	for _, s := range specs {
		m.submit(m.teams[0], s)
	}
}

// many returns n jobs that are like s, named NAME-0, NAME-1 and so on.
func many(n int, s job.Spec) (specs []job.Spec) {
	for number := range n {
		one := s
		one.Name, one.Restart = fmt.Sprint(s.Name, "-", number), new(*s.Restart)
		specs = append(specs, one)
	}
	return specs
}

// runningOf returns how many tasks each person has.
func (m *market) runningOf() map[string]int {
	counts := map[string]int{}
	for name, n := range m.running() {
		counts[m.teams[0].state.Job(name).Owner()] += n
	}
	return counts
}

func (m *market) expectRunning(want map[string]int) {
	if m.Helper(); !maps.Equal(m.runningOf(), want) {
		m.Fatalf("the people run %v, want %v", m.runningOf(), want)
	}
}

func (m *market) expectWaiting(name, why string) {
	if m.Helper(); !strings.Contains(m.teams[0].state.Job(name).Waiting, why) {
		m.Fatalf("%s says %q, want %q", name, m.teams[0].state.Job(name).Waiting, why)
	}
}

func TestAnotherPersonGetsTheNextFreeRoom(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		backlog  []job.Spec
		gpus     int
		priority int
	}{
		"separate jobs":        {many(500, batchJob("a", 1, 1, 40)), 1, 0},
		"an array":             {[]job.Spec{batchJob("a", 500, 1, 40, atOnce(500))}, 1, 0},
		"room for only one":    {many(50, batchJob("a", 1, 8, 40)), 8, 0},
		"jobs with a priority": {many(50, batchJob("a", 1, 8, 40, priority(5))), 8, 5},
		"gangs":                {many(50, batchJob("a", 2, 4, 40, ganged)), 8, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 1, 1)
			team := m.teams[0]
			m.submitAs("alice", tt.backlog...)
			if m.pass(30); m.head() == "" || m.runningOf()["alice"]*tt.backlog[0].Task.GPUs != 8 {
				t.Fatalf("the head is %q, and these run: %v", m.head(), m.running())
			}
			m.submitAs("bob", batchJob("b", 1, tt.gpus, 99, priority(tt.priority)))
			if m.pass(2); team.state.Positions()["b"] != 1 {
				t.Errorf("bob's job is in place %d", team.state.Positions()["b"])
			}
			if m.pass(10); m.running()["b"] != 1 {
				t.Errorf("these run: %v", m.running())
			}
		})
	}
}

func TestPeopleShareRoomThatIsFreedAtOnce(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 3, 1)
	m.submitAs("alice", batchJob("first", 3, 8, 5))
	m.pass(2)
	m.submitAs("alice", batchJob("a", 500, 1, 999, atOnce(500)))
	m.submitAs("bob", many(30, batchJob("b", 1, 1, 999))...)
	m.submitAs("carol", batchJob("c", 500, 2, 999, atOnce(500)))
	m.pass(10)
	m.expectRunning(map[string]int{"alice": 8, "bob": 8, "carol": 4})
}

func TestPriorityComesBeforeFairness(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 1)
	m.submitAs("alice", batchJob("a", 500, 1, 5, atOnce(500), priority(1)))
	m.submitAs("bob", batchJob("b", 1, 1, 999))
	m.pass(30)
	m.expectRunning(map[string]int{"alice": 8})
}

func TestPersonWithShortJobsKeepsAShare(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 1)
	m.submitAs("alice", many(20, batchJob("a", 1, 4, 999))...)
	m.submitAs("bob", many(20, batchJob("b", 1, 4, 30))...)
	m.pass(100)
	m.restart(m.teams[0])
	m.pass(100)
	m.expectRunning(map[string]int{"alice": 1, "bob": 1})
}

// While resources are being saved for alice's job, bob's usage falls below hers. He must not get those resources back.
func TestLargeJobStartsBesideAnotherPersonsStream(t *testing.T) {
	t.Parallel()
	for name, big := range map[string]job.Spec{"a job": batchJob("big", 1, 7, 999), "a gang": batchJob("big", 7, 1, 999, ganged)} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 1, 1)
			m.submitAs("alice", batchJob("shell", 1, 1, 9999))
			for n := range 7 {
				m.submitAs("bob", batchJob(fmt.Sprint("stream", n), 500, 1, 25+3*n, atOnce(1)))
			}
			m.pass(2)
			m.submitAs("alice", big)
			if m.pass(80); m.running()["big"] == 0 {
				t.Errorf("these run: %v", m.running())
			}
		})
	}
}

func TestPlacesAndForecastFollowTheFairOrder(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	team := m.teams[0]
	m.submitAs("alice", batchJob("long", 1, 8, 150, timeout(151)), batchJob("short", 1, 8, 50, timeout(51)))
	m.pass(2)
	m.submitAs("alice", many(3, batchJob("a", 1, 8, 200, timeout(201)))...)
	m.submitAs("bob", many(3, batchJob("b", 1, 8, 200, timeout(201), func(s *job.Spec) { s.Task.Mem = 77 }))...)
	m.pass(2)
	if places := team.state.Positions(); places["b-0"] != 1 || places["b-1"] != 2 {
		t.Errorf("the places are %v", places)
	}
	starts := team.Queue.Forecast()
	m.finish(2000)
	for name, estimate := range starts {
		if early := estimate.Sub(team.started[name]); early < 0 || early > 90*time.Second {
			t.Errorf("%s started %v before its estimate", name, early)
		}
	}
	if len(starts) != 6 {
		t.Errorf("the estimates are %v", starts)
	}
}

func TestTeamRequestsRoomForThePersonWhoUsesLeast(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 2)
	m.submit(m.teams[1], batchJob("other", 1, 6, 999))
	m.pass(2)
	m.submitAs("alice", many(150, batchJob("a", 1, 2, 999))...)
	m.pass(2)
	m.submitAs("bob", batchJob("b", 1, 3, 999))
	m.pass(2)
	if pieces := m.teams[0].Queue.Pieces(); len(pieces) != 1 || pieces[0].Amounts[fleet.GPUs].Float() != 3 {
		t.Errorf("the team requests %v, want bob's instance", pieces)
	}
}

// Three people submit all kinds of jobs, while tasks fail and the scheduler is killed.
func TestSimulatedPeople(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		m := newMarket(t, seed, 8, 1)
		m.crashes, m.failures = 0.02, 0.001
		for n := range 20 {
			rank, yields := m.random.IntN(2), m.random.IntN(2) == 0
			m.submitAs(fmt.Sprint("p", m.random.IntN(3)), m.randomJob(fmt.Sprint("j", n), func(s *job.Spec) {
				s.Priority, s.Preemptible, s.Restart.Retries = rank, yields, new(100)
			}))
			m.pass(m.random.IntN(4))
		}
		m.finish(3000)
	}
}
