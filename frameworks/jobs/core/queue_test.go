package core

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

var seeds = flag.Uint64("seeds", 4, "how many queues each simulation tries")

// randomJob returns a gang or a small job that fits in a cluster of two racks. Half of the jobs have a timeout.
func (m *market) randomJob(name string, changes ...func(*job.Spec)) job.Spec {
	r := m.random
	seconds := 5 + r.IntN(60)
	if r.IntN(2) == 0 {
		changes = append(changes, timeout(seconds+5+r.IntN(seconds)))
	}
	switch r.IntN(6) {
	case 0:
		return batchJob(name, 2+r.IntN(3), 8, seconds, append(changes, ganged, inOneRack)...)
	case 1:
		return batchJob(name, 2+r.IntN(5), 1<<r.IntN(4), seconds, append(changes, ganged, onePerAgent)...)
	default:
		return batchJob(name, 1+r.IntN(3), 1<<r.IntN(3), seconds, changes...)
	}
}

// Three teams, one with a quota, submit jobs with priorities, while tasks fail and schedulers are killed. The simulated
// master (type market) checks the rules for gangs and preemption.
func TestSimulatedQueues(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	for seed := range *seeds {
		t.Log("seed", seed)
		m := newMarket(t, seed, 8, 3)
		m.crashes, m.failures, m.teams[0].quota = 0.03, 0.001, map[string]float64{"cpus": 56, "gpus": 56}
		for n := range 45 {
			team, rank, yields := m.teams[n%3], m.random.IntN(3), m.random.IntN(2) == 0
			m.submit(team, m.randomJob(fmt.Sprint(team.name, "-", n), func(s *job.Spec) { s.Priority, s.Preemptible, s.Restart.Retries = rank, yields, new(100) }))
			m.pass(m.random.IntN(6))
		}
		m.finish(3000)
		for what, n := range m.seen {
			seen[what] += n
		}
	}
	for _, what := range []string{"crashes", "failures", "preemptions", "held offers"} {
		if seen[what] < 5 {
			t.Errorf("there were only %d %s", seen[what], what)
		}
	}
}

// Once a gang is first in the queue, nothing that starts later delays it.
func TestSimulatedBackfill(t *testing.T) {
	t.Parallel()
	passed := 0
	for seed := range *seeds {
		m := newMarket(t, seed, 8, 1)
		team, booked := m.teams[0], map[string]time.Time{}
		for n := range 40 {
			m.submit(team, m.randomJob(fmt.Sprint("j", n), timeout(70)))
		}
		for team.wanting {
			if head, start := team.Queue.Head(); booked[head].IsZero() && team.state.Positions()[head] == 1 {
				booked[head] = start
			}
			m.pass(1)
		}
		for name, latest := range booked {
			if late := team.started[name].Sub(latest); late > 10*time.Second { // allow for the pause that a gang takes after holding offers
				t.Errorf("seed %d: %s started %v late", seed, name, late)
			}
			for other, started := range team.started {
				if started.Before(team.started[name]) && job.InOrder(team.state.Job(name), team.state.Job(other)) < 0 {
					passed++
				}
			}
		}
	}
	if passed < 20 {
		t.Errorf("only %d jobs passed a head", passed)
	}
}

func TestGangsOfSeveralTeamsTakeTurns(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		m := newMarket(t, seed, 8, 4)
		for _, team := range m.teams {
			m.submit(team, batchJob("all-"+team.name, 8, 8, 10, ganged))
		}
		m.finish(300)
	}
}

func TestBackfill(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	team := m.teams[0]
	m.submit(team, batchJob("first", 1, 8, 95, timeout(100)))
	m.pass(2)
	m.submit(team, batchJob("head", 2, 6, 50, ganged))
	m.submit(team, batchJob("endless", 1, 4, 500))
	m.submit(team, batchJob("long", 1, 4, 200, timeout(300)))
	m.submit(team, batchJob("short", 1, 4, 20, timeout(30)))
	m.submit(team, batchJob("beside", 1, 2, 500))
	m.pass(10)
	m.expect(m.running(), "map[beside:1 first:1 short:1]")
	m.expect(team.state.Positions(), "map[endless:2 head:1 long:3]")
	m.expect(team.state.Job("head").Waiting, "all 2 instances must start together, and there is room for 0")
	m.pass(20)
	m.expect(team.state.Job("long").Waiting, "the free room is kept for head, which is ahead; a job can pass it if its restart.timeout is short enough")
	m.pass(70)
	m.expect(m.running(), "map[beside:1 head:2]")
}

// Until a job without a priority has starved for a while, later jobs may start ahead of it.
func TestPlainJobsPassEachOther(t *testing.T) {
	t.Parallel()
	for rank, want := range []string{"map[first:1 small:1]", "map[first:1]"} {
		m := newMarket(t, 1, 1, 1)
		for _, s := range []job.Spec{batchJob("first", 1, 4, 100), batchJob("large", 1, 8, 100, priority(rank)), batchJob("small", 1, 4, 100)} {
			m.submit(m.teams[0], s)
			m.pass(7)
		}
		m.expect(m.running(), want)
	}
}

func TestPreemption(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 4, 1)
	team := m.teams[0]
	for _, s := range []job.Spec{
		batchJob("firm", 1, 8, 1000, priority(-5)), batchJob("low", 2, 8, 1000, ganged, preemptible, priority(-1)), batchJob("middle", 1, 8, 1000, preemptible),
		batchJob("too-large", 4, 8, 10, ganged, priority(1)), batchJob("peer", 1, 8, 10, priority(-1)),
	} {
		m.submit(team, s)
		m.pass(5)
	}
	m.expect(m.running(), "map[firm:1 low:2 middle:1]") // nothing is preempted, because the job "too-large" still wouldn't fit
	m.submit(team, batchJob("urgent", 1, 8, 60, priority(9)))
	m.expect(m.running(), "map[firm:1 middle:1]")
	team.SetAgents(m.list())
	m.step(team)
	m.expect(team.state.Job("urgent").Waiting, "waiting for preempted or stopped instances to end")
	m.restart(team)
	m.pass(20)
	m.expect(m.running(), "map[firm:1 middle:1 urgent:1]")
	m.expect(team.state.Positions(), "map[low:2 peer:3 too-large:1]")
	m.finish(5000)
	m.expect(team.state.Job("low").LastRun().Failures, "0")
}

// The cluster has free resources, but the team's quota is the limit. A single agent's offer uses up all CPUs in the quota.
func TestQueueWithinQuota(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 8, 1)
	team := m.teams[0]
	team.quota = map[string]float64{"cpus": 12}
	m.submit(team, batchJob("low", 3, 4, 1000, preemptible))
	m.pass(5)
	m.submit(team, batchJob("never", 4, 4, 10, ganged, priority(2)))
	m.expect(team.state.Job("never").Waiting, "the gang can never start: the team's quota allows only 3 of its 4 instances")
	m.submit(team, batchJob("high", 2, 4, 100, ganged, onePerAgent, priority(1)))
	m.pass(30)
	m.expect(m.running(), "map[high:2 low:1]")
	m.expect(m.seen["preemptions"], "2")
}

func TestJobSaysThatItLacksQuota(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 8, 1)
	team := m.teams[0]
	team.quota = map[string]float64{"cpus": 12}
	m.submit(team, batchJob("first", 3, 4, 100, preemptible))
	m.pass(5)
	m.submit(team, batchJob("second", 1, 4, 1000, preemptible))
	m.pass(10)
	m.expect(team.state.Job("second").Waiting, "the team's quota limit has no room for another instance")
	m.pass(120)
	m.expect(m.running(), "map[second:1]")
}

func TestGangWaitsForSharedQuota(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 8, 2)
	team := m.teams[0]
	team.quota, team.sibling = map[string]float64{"gpus": 24}, m.teams[1]
	m.submit(team.sibling, batchJob("other", 1, 8, 100))
	m.pass(3)
	m.submit(team, batchJob("train", 3, 8, 10, ganged))
	m.submit(team, batchJob("small", 1, 1, 50))
	m.pass(20)
	m.expect(m.running(), "map[other:1 small:1]")
	m.expect(team.state.Job("train").Waiting, "all 3 instances must start together, and the team's quota has room for 1")
	m.finish(150)
}

func TestDefaultPriorityPreemptsNegative(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 1)
	m.submit(m.teams[0], batchJob("filler", 8, 1, 1000, preemptible, priority(-1)))
	m.pass(5)
	m.submit(m.teams[0], batchJob("plain", 1, 8, 1000))
	m.pass(20)
	m.expect(m.running(), "map[plain:1]")
}

// The service's own old instances are in the way, so more room wouldn't help.
func TestBlockedUpdatePreemptsNothing(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	service := func(s *job.Spec) { s.Type = job.Service }
	m.submit(m.teams[0], batchJob("web", 2, 1, 1000, priority(1), onePerAgent, service))
	m.pass(10)
	m.submit(m.teams[0], batchJob("train", 2, 7, 1000, ganged, preemptible))
	m.pass(10)
	m.submit(m.teams[0], batchJob("web", 2, 1, 2000, priority(1), onePerAgent, service))
	m.pass(20)
	m.expect(m.running(), "map[train:2 web:2]")
}

// Reviewing a long queue takes many steps, and offers are used meanwhile.
func TestLongQueueHoldsUpNoOffer(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 400, 1)
	team := m.teams[0]
	m.submit(team, batchJob("running", 399, 8, 1000))
	m.pass(2)
	var waiting job.Submission
	for n := range 100 {
		s := batchJob(fmt.Sprint("gang", n), 2, 8, 10, ganged)
		m.expect(s.Normalize(), "<nil>")
		waiting.Jobs = append(waiting.Jobs, s)
	}
	_, err := team.Submit(waiting)
	m.expect(err, "<nil>")
	m.submit(team, batchJob("web", 1, 1, 1000, func(s *job.Spec) { s.Type = job.Service }))
	team.SetAgents(m.list())
	free := slices.MaxFunc(m.list(), func(a, b *fleet.Agent) int { return int(a.Free.Amounts[fleet.GPUs] - b.Free.Amounts[fleet.GPUs]) })
	team.Queue.Offered(fleet.Offer{ID: "offer", Agent: *free})
	out := team.Step()
	m.expect(fmt.Sprint(team.cache.Backlog() > 0, len(out.Answers)), "true 1")
	m.expect(len(out.Answers[0].Launches), "1")
}

func TestServicePreempts(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 1, 1)
	m.submit(m.teams[0], batchJob("low", 8, 1, 1000, preemptible))
	m.pass(5)
	m.submit(m.teams[0], batchJob("web", 2, 1, 1000, priority(1), func(s *job.Spec) { s.Type = job.Service }))
	m.pass(20)
	m.expect(m.running(), "map[low:6 web:2]")
	m.expect(m.seen["preemptions"], "2")
}

func TestGangThatNeverFits(t *testing.T) {
	t.Parallel()
	const never = "the gang can never start on these agents: "
	for want, s := range map[string]job.Spec{
		"they have room for only 0 of its 2 instances; no agent fits: 8 that will never have 9 gpus":               batchJob("big", 2, 9, 1, ganged),
		"they have room for only 8 of its 9 instances; no agent fits: 8 at the limit of 1 per hostname":            batchJob("big", 9, 1, 1, ganged, onePerAgent),
		"the active ones that it can use together have room for only 4 of its 5 instances":                         batchJob("big", 5, 8, 1, ganged, inOneRack),
		"they have room for only 400 of its 401 instances; no agent fits: 8 with 50 instances, the most of a gang": batchJob("big", 401, 0, 1, ganged),
	} {
		m := newMarket(t, 1, 8, 1)
		m.submit(m.teams[0], s)
		m.expect(m.teams[0].state.Job("big").Waiting, never+want)
		m.submit(m.teams[0], batchJob("small", 8, 8, 10))
		m.pass(2)
		m.expect(m.running(), "map[small:8]")
	}
}

func TestGangRestartsTogether(t *testing.T) {
	t.Parallel()
	m := newMarket(t, 1, 2, 1)
	team := m.teams[0]
	m.submit(team, batchJob("train", 3, 2, 1000, ganged, func(s *job.Spec) { s.Restart.Retries = new(1) }))
	end := func(states ...mesos.TaskState) {
		m.pass(30)
		m.expect(m.running(), "map[train:3]")
		old := slices.Sorted(maps.Keys(m.tasks))
		m.expect(m.tasks[old[0]].Instance.Agent, m.tasks[old[2]].Instance.Agent)
		for n, state := range states {
			m.report(team, old[n], state)
		}
		m.step(team)
		m.expect(m.running(), "map[]")
	}
	end(mesos.TaskState_TASK_GONE, mesos.TaskState_TASK_FAILED)
	end(mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED)
	m.expect(team.state.Job("train").LastRun().Phase, "running")
	end(mesos.TaskState_TASK_FAILED)
	m.pass(15) // the failure isn't final right away, because the other instances could still report a lost GPU
	m.expect(team.state.Job("train").LastRun().Phase, "failed")
}

// gpuQueue runs a fixed queue on 32 agents with 8 GPUs each. Every eighth job is a gang of 2 to 16 agents, and the others take 1 to 4 GPUs.
// The jobs run for 1 to 10 minutes, and their timeouts are up to twice that. gpuQueue returns the share of GPUs in use until the last job
// starts, and the longest time that a gang waited at the head of the queue.
func gpuQueue(t testing.TB) (used float64, longest time.Duration) {
	t.Helper()
	const agents = 32
	m := newMarket(t, 1, agents, 1)
	team, r, heads := m.teams[0], m.random, map[string]time.Duration{}
	for n := range 400 {
		seconds := 60 + r.IntN(540)
		s := batchJob(fmt.Sprint("j", n), 1, 1<<r.IntN(3), seconds, timeout(seconds+5+r.IntN(seconds)))
		if n%8 == 0 {
			s.Gang, s.Count, s.Task.GPUs = true, new(2<<r.IntN(4)), 8
		}
		m.submit(team, s)
	}
	seconds := 0
	for ; team.wanting; seconds++ {
		m.pass(1)
		for _, p := range m.tasks {
			used += p.need.Amounts[fleet.GPUs].Float()
		}
		if head, _ := team.Queue.Head(); head != "" {
			heads[head] += time.Second
		}
	}
	m.finish(600)
	return used / float64(seconds*agents*8), slices.Max(slices.Collect(maps.Values(heads)))
}

func BenchmarkGPUQueue(b *testing.B) {
	for b.Loop() {
		used, longest := gpuQueue(b)
		b.ReportMetric(100*used, "%-in-use")
		b.ReportMetric(longest.Seconds(), "s-at-head")
	}
}
