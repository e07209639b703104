package core

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func spent(resource string) []job.Budget {
	return []job.Budget{{Resource: resource, Hours: 10, Until: time.Date(2030, 2, 1, 0, 0, 0, 0, time.UTC)}}
}

func TestPersonLimit(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	team := m.teams[0]
	team.Queue.Limiter.Set(map[string]float64{"gpus": 3}, nil)
	m.submitAs("alice", batchJob("huge", 1, 4, 5), batchJob("wide", 2, 2, 5, ganged), batchJob("array", 12, 1, 5, atOnce(12)))
	m.submitAs("alice", batchJob("no-gpu", 1, 0, 999, func(s *job.Spec) { s.Task.CPUs = 1 }))
	m.submitAs("bob", many(4, batchJob("b", 2, 1, 5, ganged))...)
	m.submitAs("carol", batchJob("web", 5, 1, 999, asService))
	for range 12 {
		m.pass(1)
		m.expectRunning(map[string]int{"alice": 4, "bob": 2, "carol": 3})
	}
	m.expectWaiting("huge", "can never start: it needs 4 gpus at once, and the team's person_limit is 3")
	m.expectWaiting("wide", "can never start: it needs 4 gpus at once")
	m.expectWaiting("array", "waiting for other instances of alice to end, because the team's person_limit is 3 gpus")
	if places, pieces := team.state.Positions(), team.Queue.Pieces(); len(places)+len(pieces) > 0 || m.head() != "" {
		t.Errorf("jobs that may not start have the places %v, request %v, and the head is %q", places, pieces, m.head())
	}
	team.Queue.Limiter.Set(nil, nil)
	if m.pass(15); team.started["huge"].IsZero() || team.started["wide"].IsZero() || m.running()["web"] != 5 {
		t.Errorf("without the limit, these have started: %v", team.started)
	}
}

func TestPersonLimitBoundsPreemptionAndRequests(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 1)
	team := m.teams[0]
	m.submitAs("bob", batchJob("filler", 8, 1, 999, preemptible))
	m.pass(2)
	team.Queue.Limiter.Set(map[string]float64{"gpus": 2}, nil)
	m.submitAs("alice", batchJob("urgent", 8, 1, 999, priority(1)))
	m.pass(40)
	m.expectRunning(map[string]int{"alice": 2, "bob": 6})

	m = newMarket(t, 1, 1, 2)
	team = m.teams[0]
	m.submit(m.teams[1], batchJob("other", 8, 1, 999))
	m.pass(2)
	team.Queue.Limiter.Set(map[string]float64{"gpus": 2}, nil)
	team.Queue.SetGuarantee(map[string]float64{"gpus": 8})
	m.submitAs("alice", many(8, batchJob("a", 1, 1, 999))...)
	if m.pass(2); len(team.Queue.Pieces()) != 2 {
		t.Errorf("the team requests %v", team.Queue.Pieces())
	}
}

func TestSpentBudgetHoldsBackOnlyNewWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "r0", "r1")
	expect := func(name string, instances int) {
		t.Helper()
		j := w.state.Job(name)
		if len(w.state.Instances(name)) != instances || j.Deployment.Phase == job.Failed || j.LastRun().Phase == job.Failed {
			t.Fatalf("%s has %d instances, want %d: %+v", name, len(w.state.Instances(name)), instances, j)
		}
	}
	w.web(2, "v1", "")
	w.submit(`job "running" { type = "batch"; task { command = "sleep"; cpus = 1 } }`)
	w.pass(30)
	w.Queue.Limiter.Set(nil, spent("gpus"))
	w.submit(`job "no-gpu" { type = "batch"; task { command = "sleep"; cpus = 1 } }`)
	w.pass(2)
	expect("no-gpu", 1)

	w.Queue.Limiter.Set(nil, spent("cpus"))
	w.submit(`job "late" { type = "batch"; task { command = "sleep"; cpus = 1 } }`)
	w.submit(`job "new" { task { command = "sleep"; cpus = 1 } update { deadline = "20s" } }`)
	w.report(w.state.Instances("web")[0].ID, mesos.TaskState_TASK_FAILED, nil)
	w.pass(5)
	expect("web", 2)
	w.web(2, "v2", "")
	w.pass(90)
	w.equal(w.serving("web"), "map[v2:2]")
	w.web(3, "v2", "")
	w.pass(5)
	for name, instances := range map[string]int{"running": 1, "late": 0, "new": 0, "web": 2} {
		expect(name, instances)
	}
	w.contains(w.state.Job("late").Waiting, "has spent this month's budget for cpus; the job waits until 2030-02-01 UTC")

	again := w.parse(`job "running" { type = "batch"; task { command = "another"; cpus = 1 } }`)
	again.Author = "bob"
	w.done(w.Submit(again))
	w.pass(5)
	expect("running", 0)

	w.Queue.Limiter.Set(nil, []job.Budget{{Resource: "cpus", Hours: 20, Left: 10}})
	w.pass(5)
	for name, instances := range map[string]int{"late": 1, "new": 1, "web": 3} {
		expect(name, instances)
	}
}

func TestUpdateCannotGrowPastASpentBudget(t *testing.T) {
	w := newGPUWorld(t, gpuMachine)
	w.start("model", "service", 2, 1, 0, "")
	w.pass(30)
	w.Queue.Limiter.Set(nil, spent("gpus"))
	w.start("model", "service", 2, 1, 4, "")
	w.pass(30)
	for _, p := range w.tasks {
		if p.Version.Spec.Task.GPUs > 0 {
			t.Errorf("%s has GPUs", p.Instance.ID)
		}
	}
	w.expectLayout(2)
}

func TestServiceKeepsItsOwnerWhenATeammateScalesIt(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 1)
	m.submitAs("alice", batchJob("web", 1, 1, 999, asService))
	m.submitAs("bob", batchJob("web", 2, 1, 999, asService))
	if owner := m.teams[0].state.Job("web").Owner(); owner != "alice" {
		t.Errorf("after scaling, the owner is %s", owner)
	}
	m.submitAs("bob", batchJob("web", 2, 2, 999, asService))
	if owner := m.teams[0].state.Job("web").Owner(); owner != "bob" {
		t.Errorf("after a change of the task, the owner is %s", owner)
	}
}
