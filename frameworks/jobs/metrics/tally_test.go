package metrics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestUse(t *testing.T) {
	t.Parallel()
	task := job.Task{CPUs: 2, Mem: 100, GPUs: 2}
	c := job.Change{
		Jobs: []*job.Job{
			with(job.Spec{Name: "web", Type: job.Service, Task: task}, job.Job{}),
			with(job.Spec{Name: "silent", Type: job.Service, Task: task}, job.Job{}),
			with(job.Spec{Name: "idle", Type: job.Service, Task: task}, job.Job{}),
		},
		Instances: []*job.Instance{
			{ID: "old", Job: "web", Phase: job.Running}, {ID: "new", Job: "web", Phase: job.Running},
			{ID: "starting", Job: "web", Phase: job.Starting}, {ID: "unmeasured", Job: "silent", Phase: job.Running},
		},
	}
	var tally Tally
	tally.Measured(map[string]Sample{"old": {Time: ago(1), CPUSeconds: new(100.0)}})
	tally.Measured(map[string]Sample{
		"old": {Time: now, CPUSeconds: new(190.0), Mem: new(10.0), GPUs: new(0.5)},
		"new": {Time: now, CPUSeconds: new(5.0), Mem: new(20.0), GPUs: new(1.25)},
	})
	got := scrapeWith(t, leading, c, &tally)
	const web = "{job_name=web,type=service}"
	expect(t, got, map[string]float64{
		"cpus_used" + web: 1.5, "memory_used_bytes" + web: 30 << 20, "gpus_used" + web: 1.75,
		"cpus_requested" + web: 4, "memory_requested_bytes" + web: 200 << 20, "gpus_requested" + web: 4,
		"cpus_used{job_name=idle,type=service}": 0,
	})
	if _, found := got["memory_used_bytes{job_name=silent,type=service}"]; found {
		t.Error("a job whose agent doesn't answer seems to use no memory")
	}
}

func TestOnlyAScrapeAsksForMeasurements(t *testing.T) {
	t.Parallel()
	var tally Tally
	if tally.Wanted(now) {
		t.Error("they're wanted before any scrape")
	}
	scrapeWith(t, leading, job.Change{}, &tally)
	if !tally.Wanted(now.Add(time.Minute)) || tally.Wanted(now.Add(time.Hour)) {
		t.Error("they must be wanted a minute after a scrape, but not an hour after it")
	}
}

func TestFailuresAndKills(t *testing.T) {
	t.Parallel()
	web := with(job.Spec{Name: "web", Type: job.Service}, job.Job{})
	hidden := with(job.Spec{Name: "hidden", Type: job.Service}, job.Job{})
	var tally Tally
	for _, i := range []job.Instance{
		{Phase: job.Failed}, {Phase: job.Lost}, {Phase: job.Stopped}, {Phase: job.Stopped, Killed: job.Preempted},
		{Phase: job.Killing, Killed: job.OutOfMemory}, {Phase: job.Failed, Killed: job.OutOfMemory},
	} {
		tally.Count(web, &i)
		tally.Count(hidden, &i)
	}
	visible := job.Change{Jobs: []*job.Job{web}}
	got := scrapeWith(t, leading, visible, &tally)
	expect(t, got, map[string]float64{
		"failures_total{job_name=web,type=service}":               2,
		"kills_total{job_name=web,reason=memory,type=service}":    1,
		"kills_total{job_name=web,reason=preempted,type=service}": 1,
		"kills_total{job_name=web,reason=disk,type=service}":      0,
	})
	if strings.Contains(fmt.Sprint(got), "hidden") {
		t.Errorf("a job that the reader may not view has series: %v", got)
	}
	tally.Prune(job.NewState())
	expect(t, scrapeWith(t, leading, visible, &tally), map[string]float64{"failures_total{job_name=web,type=service}": 0})
}
