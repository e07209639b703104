package drf

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

// The workload of docs/benchmarks.md: three teams train models on 32 agents with 8 GPUs each, in virtual time.
const (
	poolGPUs     = 256
	gpusPerAgent = 8
	workloadStep = time.Second / 2
	// This models the worst case: a job ignores its preemption notice, and needs the whole grace period to save its checkpoint.
	gracePeriod = time.Minute
	restoreTime = time.Minute
	// packPatience is how long a job waits for an offer from the agent that's the best fit for it.
	packPatience = time.Second
)

// trainingState is what a trainingJob does with its GPUs.
type trainingState int

const (
	jobQueued trainingState = iota
	jobRestoring
	jobTraining
	jobSaving
	jobFinished
)

// trainingJob is one task, or a gang whose tasks start and stop together.
type trainingJob struct {
	submitted   time.Time
	count, gpus int // the number of tasks, and the GPUs per task
	preemptible bool
	work        time.Duration // the training time that's left

	state      trainingState
	until      time.Time // when the job finishes saving or restoring its checkpoint; zero if it has no checkpoint
	tasks      []*lendTask
	entitled   time.Time // when the job began to wait even though it fits into the team's guarantee, or zero
	skipsUntil time.Time // when the job stops waiting for a better offer; zero if no agent has had room for it yet
}

// scenario is a variant of the workload. A short scenario has the same first jobs as a longer one.
type scenario struct {
	length time.Duration
	lend   bool
	seed   uint64
	// wholeAgents combines small tasks into ones with 8 GPUs, so that no agent is ever partly used.
	wholeAgents bool
}

// submissions returns a team's jobs. The team alternates between active and idle periods, which last an hour on average.
// While active, it submits enough work to use twice its guaranteed GPUs.
func (s scenario) submissions(random *rand.Rand, guarantee int) (jobs []*trainingJob) {
	about := func(mean time.Duration) time.Duration { return time.Duration(random.ExpFloat64() * float64(mean)) }
	const meanWork = 31 * 35 * time.Minute // the average GPU time of one submission (GPUs times duration)
	for at := time.Duration(0); at < s.length; at += about(time.Hour) {
		end := at + about(time.Hour)
		for ; at < end; at += about(meanWork / time.Duration(2*guarantee)) {
			job := trainingJob{submitted: start.Add(at), count: 1, gpus: 1 << random.IntN(4)}
			job.preemptible = random.IntN(4) > 0
			copies := 1 + random.IntN(16)
			if random.IntN(8) == 0 {
				copies, job.count, job.gpus = 1, 2+random.IntN(3), gpusPerAgent
			}
			if s.wholeAgents {
				copies, job.gpus = (copies*job.gpus+gpusPerAgent-1)/gpusPerAgent, gpusPerAgent
			}
			for range copies {
				job.work = time.Duration(600+random.IntN(3000)) * time.Second
				jobs = append(jobs, new(job))
			}
		}
		at = end
	}
	return jobs
}

// workload runs the teams' jobs, and measures how well the pool is shared.
type workload struct {
	*lendWorld
	queues []*trainingQueue

	// These fields are in GPU-steps. The first two only count the steps in which there's demand for the whole pool.
	wanted, usedWhileWanted, used, lost int
	waits                               []time.Duration // how long jobs within their team's guarantee had to wait
	interruptions                       int
}

func runWorkload(t testing.TB, s scenario) *workload {
	t.Helper()
	w := &workload{lendWorld: newLendWorld(newWorld(t))}
	w.addAgents(poolGPUs/gpusPerAgent, "cpus:64;mem:524288;gpus:8")
	for i, guarantee := range []int{128, 64, 64} {
		q := w.newQueue(fmt.Sprint("team", i), guarantee, s.lend)
		q.future = s.submissions(rand.New(rand.NewPCG(s.seed, uint64(i))), guarantee)
		w.queues = append(w.queues, q)
	}
	for w.now.Sub(start) < s.length {
		w.now = w.now.Add(workloadStep)
		due := w.due()
		for _, q := range w.queues {
			for _, j := range q.jobs {
				w.advance(q, j, due)
			}
			q.refresh()
		}
		w.offers = append(w.offers, w.allocate()...)
		w.takeBack()
		for _, q := range w.queues {
			q.answer()
			q.request()
		}
		w.measure()
	}
	for _, q := range w.queues {
		for _, j := range q.jobs {
			w.endWait(j)
		}
	}
	return w
}

// advance lets a job run for one step. Tasks whose deadline has come get SIGTERM.
func (w *workload) advance(q *trainingQueue, j *trainingJob, due []*lendTask) {
	switch {
	case j.state == jobQueued:
	case j.state == jobSaving:
		if !w.now.Before(j.until) {
			q.stop(j, jobQueued)
		}
	case slices.ContainsFunc(j.tasks, func(t *lendTask) bool { return slices.Contains(due, t) }):
		j.state, j.until = jobSaving, w.now.Add(gracePeriod)
		w.interruptions++
	case j.state == jobTraining:
		if j.work -= workloadStep; j.work <= 0 {
			q.stop(j, jobFinished)
		}
	case !w.now.Before(j.until):
		j.state = jobTraining
	}
}

func (w *workload) endWait(j *trainingJob) {
	if !j.entitled.IsZero() {
		w.waits, j.entitled = append(w.waits, w.now.Sub(j.entitled)), time.Time{}
	}
}

func (w *workload) measure() {
	demand, used := 0, 0
	for _, q := range w.queues {
		for _, j := range q.jobs {
			demand, used = demand+j.count*j.gpus, used+len(j.tasks)*j.gpus
			if j.state == jobSaving || j.state == jobRestoring {
				w.lost += j.count * j.gpus
			}
		}
	}
	if w.used += used; demand >= poolGPUs {
		w.wanted, w.usedWhileWanted = w.wanted+poolGPUs, w.usedWhileWanted+used
	}
}

func (w *workload) percentInUse() float64 {
	return 100 * float64(w.usedWhileWanted) / float64(w.wanted)
}
func (w *workload) percentLost() float64 { return 100 * float64(w.lost) / float64(w.used) }

// reclaimWithin is how long an owner should have to wait for its guarantee.
const reclaimWithin = lending.DefaultNotice + gracePeriod + 5*time.Second

func (w *workload) percentOnTime() float64 {
	late := slices.DeleteFunc(slices.Clone(w.waits), func(d time.Duration) bool { return d <= reclaimWithin })
	return 100 - 100*float64(len(late))/float64(len(w.waits))
}

func TestOwnersOfWholeAgentsStartOnTime(t *testing.T) {
	t.Parallel()
	w := runWorkload(t, scenario{length: 4 * time.Hour, seed: 1, lend: true, wholeAgents: true})
	if wait := slices.Max(w.waits); w.interruptions == 0 || wait > reclaimWithin {
		t.Errorf("an owner waited for %s after %d interruptions, want at most %s", wait, w.interruptions, reclaimWithin)
	}
	if w.percentInUse() < 90 || w.percentLost() > 5 {
		t.Errorf("got %.1f%% in use and %.1f%% lost, want 90%% and 5%% or better", w.percentInUse(), w.percentLost())
	}
}

func BenchmarkSharing(b *testing.B) {
	run := func(name string, s scenario) {
		b.Run(name, func(b *testing.B) {
			var w *workload
			for b.Loop() {
				w = runWorkload(b, s)
			}
			b.ReportMetric(w.percentInUse(), "%-in-use")
			b.ReportMetric(w.percentLost(), "%-lost")
			b.ReportMetric(w.percentOnTime(), "%-on-time")
			b.ReportMetric(float64(w.interruptions), "interruptions")
			b.ReportMetric(float64(len(w.waits)), "waits")
			b.ReportMetric(slices.Max(w.waits).Seconds(), "s-longest-wait")
		})
	}
	length := 12 * time.Hour
	if testing.Short() {
		length = time.Hour
	}
	for seed := uint64(1); seed <= 3; seed++ {
		run(fmt.Sprint("lending-seed", seed), scenario{length: length, seed: seed, lend: true})
	}
	run("no-lending", scenario{length: length, seed: 1})
	run("whole-agents", scenario{length: length, seed: 1, lend: true, wholeAgents: true})
}
