package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Values of the "type" label, in addition to those of job.Type.
const (
	cron     job.Type = "cron"
	dispatch job.Type = "dispatch"
)

func typeOf(s *job.Spec) job.Type {
	switch {
	case s.DispatchOf != "":
		return dispatch
	case s.Cron != nil:
		return cron
	}
	return s.Type
}

// collectTeam sends a team's totals. Each series exists even while it's 0.
func collectTeam(ch chan<- prometheus.Metric, t Team, now time.Time) {
	types, phases, deployments := map[job.Type]float64{}, map[job.Phase]float64{}, map[job.Phase]float64{}
	var inQueue float64
	var longest time.Duration
	for _, j := range t.State.Jobs() {
		present := 0
		for i := range t.State.InstancesFrom(j.Name, 0) {
			phases[i.Phase]++
			present++
		}
		if j.Stopped {
			continue
		}
		types[typeOf(j.Spec())]++
		deployments[j.Deployment.Phase]++
		inQueue += oneIf(j.Queued)
		if j.Queued && present == 0 {
			longest = max(longest, now.Sub(emptySince(j)))
		}
	}
	teamBlocked.send(ch, oneIf(t.Problem != ""), t.Name)
	queued.send(ch, inQueue, t.Name)
	queueWait.send(ch, longest.Seconds(), t.Name)
	for _, kind := range []job.Type{job.Service, job.System, job.Batch, cron, dispatch} {
		jobs.send(ch, types[kind], t.Name, string(kind))
	}
	for _, phase := range []job.Phase{job.Starting, job.Running, job.Draining, job.Killing, job.Unreachable} {
		instances.send(ch, phases[phase], t.Name, string(phase))
	}
	for _, phase := range []job.Phase{job.Pending, job.Running, job.Paused, job.Failed} {
		rollouts.send(ch, deployments[phase], t.Name, string(phase))
	}
}

// emptySince returns when a job that has no instances began waiting for an instance to launch.
func emptySince(j *job.Job) time.Time {
	since := j.Current().Time
	if j.Spec().Type == job.Batch {
		since = j.LastRun().Started
	}
	if n := len(j.Ended); n > 0 {
		return later(since, j.Ended[n-1].Since)
	}
	return since
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
