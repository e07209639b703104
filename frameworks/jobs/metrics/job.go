package metrics

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/frontdoor"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// jobKey holds the labels of a job's series. Jobs dispatched from a parameterized job all use the parent's name and the type "dispatch".
type jobKey struct {
	name string
	kind job.Type
}

func keyOf(j *job.Job) jobKey { return jobKey{cmp.Or(j.Spec().DispatchOf, j.Name), typeOf(j.Spec())} }

// sender sends one of a job's series. The given labels follow the job's common labels.
type sender func(g Gauge, value float64, labels ...string)

// collectJobs sends the series of the jobs that aren't stopped.
func collectJobs(ch chan<- prometheus.Metric, t Team, now time.Time) {
	groups := map[jobKey][]*job.Job{}
	for _, j := range t.State.Jobs() {
		if !j.Stopped && !j.Spec().IsParameterized() {
			key := keyOf(j)
			groups[key] = append(groups[key], j)
		}
		if len(j.Routes()) > 0 {
			backendInfo.send(ch, 1, t.Name, j.Name, frontdoor.BackendPrefix(t.Name, j.Name))
		}
	}
	samples, ended := cmp.Or(t.Tally, &Tally{}).read(now)
	for key, group := range groups {
		send := func(g Gauge, value float64, labels ...string) {
			g.send(ch, value, append([]string{t.Name, key.name, string(key.kind)}, labels...)...)
		}
		useOf(t.State, group, samples).collect(send)
		ended[key].collect(send)
		should, serving := countInstances(t.State, group)
		send(wanted, should)
		send(ready, serving)
		if j := group[0]; j.Spec().Type != job.Batch {
			send(rolloutIdle, idleTime(j.Deployment, now).Seconds())
			send(rolledBack, oneIf(j.Deployment.Rollback))
			continue
		}
		succeeded, failed := lastEnd(group, job.Succeeded), lastEnd(group, job.Failed)
		send(lastRunFailed, oneIf(failed.After(succeeded)))
		send(lastSuccess, float64(max(0, succeeded.Unix())))
		if key.kind == cron {
			send(cronOverdue, overdueTime(group[0], now).Seconds())
		}
	}
}

func countInstances(s *job.State, group []*job.Job) (should, serving float64) {
	for _, j := range group {
		should += float64(j.Wanted)
		for i := range s.InstancesFrom(j.Name, 0) {
			serving += oneIf(i.Serving())
		}
	}
	return should, serving
}

// idleTime returns how long a rollout has made no progress. It includes failed rollouts, which keep trying if they can't roll back.
func idleTime(d job.Deployment, now time.Time) time.Duration {
	if d.Phase != job.Pending && d.Phase != job.Running && d.Phase != job.Failed {
		return 0
	}
	return max(0, now.Sub(d.Progress))
}

func lastEnd(group []*job.Job, phase job.Phase) (end time.Time) {
	for _, j := range group {
		for _, run := range j.Runs {
			if run.Phase == phase {
				end = later(end, run.Ended)
			}
		}
	}
	return end
}

// overdueTime returns how long a cron job's run has been overdue. It can't use NextRun, which advances when a run is skipped.
func overdueTime(j *job.Job, now time.Time) time.Duration {
	since := j.Current().Time // ignore earlier times, when the job may have been stopped or had another schedule
	for _, run := range j.Runs {
		if run.Phase != job.Pending && run.Phase != job.Stopped { // a stopped run may never have started: it can be replaced while pending
			since = later(since, run.Started)
		}
	}
	due, err := j.Spec().Cron.Next(since)
	if err != nil || j.Spec().ScheduleIsOff() {
		return 0 // the schedule has no more runs
	}
	return max(0, now.Sub(due))
}
