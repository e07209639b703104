package core

import (
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func atOnce(n int) func(*job.Spec) { return func(s *job.Spec) { s.MaxParallel = n } }

func asService(s *job.Spec) { s.Type = job.Service }

// submitAll submits jobs to the first team, and gives each job time to start.
func (m *market) submitAll(specs ...job.Spec) {
	m.Helper()
	for _, s := range specs {
		m.submit(m.teams[0], s)
		m.pass(2)
	}
}

func (m *market) head() string {
	name, _ := m.teams[0].Queue.Head()
	return name
}

func TestRoomIsKeptForAJobThatHasBeenFirstForLong(t *testing.T) {
	t.Parallel()
	big := batchJob("big", 1, 8, 999)
	for name, jobs := range map[string][]job.Spec{
		"a batch job":                 {big},
		"a service":                   {batchJob("big", 1, 8, 999, asService)},
		"behind jobs that never fit":  {batchJob("huge", 1, 9, 1), batchJob("wide", 2, 8, 1, ganged), big},
		"behind an array that pauses": {batchJob("old", 999, 0, 1, atOnce(1), func(s *job.Spec) { s.Task.CPUs = 1 }), big},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 1, 1)
			team := m.teams[0]
			m.submitAll(batchJob("first", 1, 4, 60))
			m.submitAll(jobs...)
			m.submitAll(batchJob("small", 999, 1, 7, atOnce(999)))
			if m.pass(10); m.running()["small"] != 4 {
				t.Errorf("before 20 s have passed, these run: %v", m.running())
			}
			if m.pass(30); !strings.Contains(team.state.Job("small").Waiting, "kept for big") {
				t.Errorf("the array says %q, and these run: %v", team.state.Job("small").Waiting, m.running())
			}
			if m.pass(25); m.running()["big"] != 1 {
				t.Errorf("after the first job has ended, these run: %v", m.running())
			}
		})
	}
}

func TestNoRoomIsKeptIfItWouldNotHelp(t *testing.T) {
	t.Parallel()
	dispatches := func(s *job.Spec) { s.Task.Dispatches = []string{"worker"} }
	worker := batchJob("worker", 1, 1, 1, func(s *job.Spec) { s.Parameters = []job.Parameter{{Name: "N"}} })
	for name, jobs := range map[string][]job.Spec{
		"the job never fits":              {batchJob("big", 1, 9, 1)},
		"a service is in the way":         {batchJob("web", 1, 1, 999, asService), batchJob("big", 1, 8, 1)},
		"a head of workers is in the way": {worker, batchJob("driver", 1, 1, 999, dispatches), batchJob("big", 1, 8, 1)},
		"a workspace is in the way":       {batchJob(job.WorkspaceName(""), 1, 1, 999), batchJob("big", 1, 8, 1)},
		"the job is an array that flows":  {batchJob("big", 999, 5, 3, atOnce(999))},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 1, 1)
			m.submitAll(jobs...)
			for second := range 60 {
				if m.pass(1); m.head() != "" {
					t.Fatalf("after %d s, room is kept for %s", second, m.head())
				}
			}
			if m.submitAll(batchJob("small", 1, 1, 999)); m.running()["small"] != 1 {
				t.Errorf("these run: %v", m.running())
			}
		})
	}
}

// A job that launches worker jobs keeps its running workers while it waits for more. If the queue withheld resources from new
// workers to save them for a large job, the launching job would never end, and the large job would never start.
func TestAHeadGetsMoreWorkersWhileALargeJobWaits(t *testing.T) {
	t.Parallel()
	dispatches := func(s *job.Spec) { s.Task.Dispatches, s.Task.CPUs = []string{"worker"}, 1 }
	parameterized := func(s *job.Spec) { s.Parameters = []job.Parameter{{Name: "N", Default: new("")}} }
	driver, worker := batchJob("driver", 1, 0, 999, dispatches), batchJob("worker", 1, 1, 999, parameterized)
	big := batchJob("big", 1, 8, 1, func(s *job.Spec) { s.Task.CPUs = 1 })
	for name, jobs := range map[string][3]job.Spec{
		"no timeouts":              {worker, driver, big},
		"a gang waits":             {worker, driver, batchJob("big", 2, 4, 1, ganged, func(s *job.Spec) { s.Task.CPUs = 1 })},
		"the workers have timeout": {batchJob("worker", 1, 1, 999, parameterized, timeout(2000)), driver, big},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMarket(t, 1, 1, 1)
			dispatch := func(workers int) {
				for range workers {
					if _, err := m.teams[0].Dispatch("worker", job.Dispatch{ID: strconv.Itoa(len(m.teams[0].cache.Jobs))}, ""); err != nil {
						t.Fatal(err)
					}
					m.step(m.teams[0])
				}
				m.pass(10)
			}
			m.submitAll(jobs[:2]...)
			dispatch(4)
			m.submitAll(jobs[2])
			m.pass(30)
			if dispatch(2); len(m.tasks) != 7 {
				t.Errorf("room is kept for %q, and these run: %v", m.head(), m.running())
			}
		})
	}
}

func TestJobsPassAStarvingJobIfTheyDoNotDelayIt(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	m.submitAll(batchJob("web", 1, 6, 999, asService), batchJob("first", 1, 4, 190, timeout(200)), batchJob("big", 1, 8, 999))
	m.pass(25)
	m.submitAll(batchJob("endless", 1, 4, 999), batchJob("short", 1, 4, 20, timeout(30)), batchJob("elsewhere", 1, 2, 999))
	if got := m.running(); got["endless"] != 0 || got["short"] != 1 || got["elsewhere"] != 1 {
		t.Errorf("these run: %v", got)
	}
	if m.pass(170); m.running()["big"] != 1 || m.head() == "big" {
		t.Errorf("after the first job has ended, these run: %v, and the head is %q", m.running(), m.head())
	}
}

// While an array job keeps launching instances, the queue doesn't say why the rest are waiting. Finding out would mean scanning all agents.
func TestArrayKeepsFlowingBesideAStarvingJob(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	team := m.teams[0]
	m.submitAll(batchJob("web", 1, 6, 999, asService), batchJob("first", 1, 4, 999), batchJob("big", 1, 8, 999))
	m.pass(25)
	m.submitAll(batchJob("array", 999, 1, 2, atOnce(999)))
	m.pass(20)
	array := team.state.Job("array")
	if m.head() != "big" || array.LastRun().Succeeded < 20 || array.Waiting != "" {
		t.Errorf("the head is %q; the array has finished %d indexes, and says %q", m.head(), array.LastRun().Succeeded, array.Waiting)
	}
}
