package batch

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// batchJob is a test harness for one job. Every instance that the job asks for is launched.
type batchJob struct {
	*Runs

	t *testing.T
	e *cache.Entry
}

// newJob submits a job with the clock set exactly on the hour. The fields argument holds extra JSON fields for the job's spec.
func newJob(t *testing.T, fields string) *batchJob {
	t.Helper()
	v := &job.Version{Number: 1}
	if err := json.Unmarshal(fmt.Appendf(nil, `{"name": "a", "type": "batch", "task": {"command": "x"}, %s}`, fields), &v.Spec); err != nil {
		t.Fatal(err)
	}
	if err := v.Spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	s := &step.State{Now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	fl := fleet.New(s, nil)
	vs := volume.New(s, fl, nil, nil)
	c := cache.New(s, fl, vs)
	runs := New(s, vs, c, queue.New(s, fl, vs, placement.New(s, fl, vs), c, nil), nil)
	b := &batchJob{runs, t, c.Load(&job.Job{Name: "a", Versions: []*job.Version{v}}, nil)}
	c.OnEnd = b.CountEnd
	if v.Spec.Cron == nil {
		b.Start(b.e)
	}
	return b
}

// launches advances the clock, reviews the job, and checks which indexes the job asks for. Dismissed instances end immediately.
func (b *batchJob) launches(after time.Duration, want ...int) {
	b.t.Helper()
	var got []int
	b.Now, b.Budget = b.Now.Add(after), step.Limit
	for b.cache.Touch(b.e); b.cache.Backlog() > 0; {
		b.Review(b.cache.Next())
		for _, i := range b.e.Instances {
			if i.Phase == job.Killing {
				b.cache.End(i, job.Failed)
			}
		}
	}
	for _, d := range b.e.Demands {
		for _, index := range d.Indexes {
			i := &job.Instance{ID: b.NewID(), Job: "a", Run: b.e.LastRun().Number, Index: index, Phase: job.Running, Launched: b.Now}
			if b.e.InArray(i) {
				i.Failures = b.e.LastRun().Array.Take(index)
			}
			b.cache.Add(b.e, i)
			got = append(got, index)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		b.t.Fatalf("launched %v, want %v; the run is %+v", got, want, b.e.LastRun())
	}
}

func (b *batchJob) end(phase job.Phase, indexes ...int) {
	for _, index := range indexes {
		for _, i := range b.cache.Instances {
			if i.Index == index {
				b.cache.End(i, phase)
			}
		}
	}
}

func (b *batchJob) runIs(number int, phase job.Phase) {
	b.t.Helper()
	if run := b.e.LastRun(); run.Number != number || run.Phase != phase {
		b.t.Fatalf("the run is %+v, want number %d, %s", run, number, phase)
	}
}

func TestOnlyFailuresUseUpRetries(t *testing.T) {
	t.Parallel()
	for _, last := range []job.Phase{job.Succeeded, job.Failed} {
		b := newJob(t, `"count": 2, "restart": {"retries": 1}`)
		b.launches(0, 0, 1)
		b.end(job.Succeeded, 0)
		for _, phase := range []job.Phase{job.Lost, job.Lost, job.Failed} {
			b.end(phase, 1)
			b.launches(time.Minute, 1)
		}
		b.end(last, 1)
		b.launches(time.Minute)
		b.runIs(1, last)
	}
}

func TestGangStartsAgainAsAWhole(t *testing.T) {
	t.Parallel()
	b := newJob(t, `"count": 3, "gang": true, "restart": {"retries": 1}`)
	b.launches(0, 0, 1, 2)
	b.end(job.Succeeded, 0)
	b.end(job.Failed, 1, 2) // the second failure is caused by the first, so they count as one
	b.launches(time.Minute, 0, 1, 2)
	b.end(job.Failed, 2)
	b.launches(time.Minute)
	b.runIs(1, job.Failed)
}

func TestArrayGoesOnAfterAFailureAndResumes(t *testing.T) {
	t.Parallel()
	b := newJob(t, `"count": 4, "max_parallel": 2, "restart": {"retries": 1, "max_failed": 1}`)
	b.launches(0, 0, 1)
	b.end(job.Failed, 0)
	b.launches(0, 0)
	b.end(job.Failed, 0)
	b.end(job.Succeeded, 1)
	b.launches(0, 2, 3)
	b.end(job.Succeeded, 2, 3)
	b.launches(0)
	b.runIs(1, job.Failed)
	b.Resume(b.e)
	b.launches(0, 0)
	b.end(job.Succeeded, 0)
	b.launches(0)
	b.runIs(2, job.Succeeded)
}

func TestCronOverlap(t *testing.T) {
	t.Parallel()
	busy := func(overlap string) *batchJob {
		b := newJob(t, fmt.Sprintf(`"cron": {"schedule": "@hourly", "overlap": %q}`, overlap))
		b.launches(0)
		b.launches(3*time.Hour, 0) // three missed scheduled times start only one run
		b.runIs(1, job.Running)
		return b
	}
	skip := busy("skip")
	skip.launches(time.Hour)
	skip.end(job.Succeeded, 0)
	skip.launches(time.Minute)
	skip.runIs(1, job.Succeeded)

	wait := busy("wait")
	wait.launches(time.Hour)
	wait.end(job.Succeeded, 0)
	wait.launches(time.Minute, 0)
	wait.runIs(2, job.Running)

	replace := busy("replace")
	replace.launches(time.Hour, 0)
	replace.runIs(2, job.Running)
	if n := len(replace.cache.Instances); n != 1 {
		t.Errorf("%d instances run after a replacement", n)
	}
}
