//go:build linux

package nemesis

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// cronPeriod is the schedule in testdata/tick.hcl.
const cronPeriod = 10 * time.Second

// cron is a job with a schedule. Its tasks report when they run, and the scheduler reports which run each task belongs to.
type cron struct {
	*game

	tasksMu sync.Mutex
	// ran has the tasks that have run, in order.
	ran []string
	// instances holds the scheduler's latest report on each task.
	instances map[string]*job.Instance
	// runsBefore maps a scheduled time, in seconds, to the number of runs before that time.
	runsBefore map[int64]int
}

func (c *cron) start() {
	c.instances, c.runsBefore = map[string]*job.Instance{}, map[int64]int{}
	c.records.HandleFunc("/cron", c.noteTask)
	c.members[lab].start("tick")
	c.repeat("cron's status", 5*time.Second, c.readStatus)
}

func (c *cron) noteTask(_ http.ResponseWriter, r *http.Request) {
	c.note("cron", c.now(), nil)
	c.tasksMu.Lock()
	defer c.tasksMu.Unlock()
	task := r.FormValue("task")
	if slices.Contains(c.ran, task) {
		c.breach(runsCount, "%s ran twice", task)
	}
	c.ran = append(c.ran, task)
}

func (c *cron) readStatus(ctx context.Context) error {
	s, err := c.members[lab].status(ctx, "tick")
	c.tasksMu.Lock()
	defer c.tasksMu.Unlock()
	for _, i := range slices.Concat(s.Instances, s.Ended) {
		c.instances[i.ID] = i
	}
	if len(s.Runs) > 0 {
		next, runs := s.NextRun.Unix(), s.Runs[len(s.Runs)-1].Number
		if known, found := c.runsBefore[next]; found && known != runs {
			c.breach(runsCount, "the cron job has started a run before its next time, %s", s.NextRun.Format(time.TimeOnly))
		}
		c.runsBefore[next] = runs
	}
	return err
}

// judge checks that each run has a scheduled time of its own, and that a run gets another task only if the last one hasn't succeeded.
func (c *cron) judge() {
	c.tasksMu.Lock()
	defer c.tasksMu.Unlock()
	times := slices.Sorted(maps.Keys(c.runsBefore))
	for i := 1; i < len(times); i++ {
		runs, scheduled := c.runsBefore[times[i]]-c.runsBefore[times[i-1]], time.Duration(times[i]-times[i-1])*time.Second/cronPeriod
		if runs < 0 || runs > int(scheduled) {
			c.breach(runsCount, "the cron job has made %d runs for %d scheduled times", runs, scheduled)
		}
	}
	succeeded := map[int]*job.Instance{}
	for _, task := range c.ran {
		i := c.instances[task]
		if i == nil {
			continue
		}
		if other := succeeded[i.Run]; other != nil && other.Since.Before(i.Launched) {
			c.breach(runsCount, "%s ran for run %d of the cron job, after %s had succeeded", task, i.Run, other.ID)
		}
		if i.Phase == job.Succeeded {
			succeeded[i.Run] = i
		}
	}
}

func (c *cron) whole(_ context.Context, since time.Duration) error { return c.succeeded(since, "cron") }

// finish checks the total number of tasks that ran, so that it also catches tasks that the scheduler never reported.
func (c *cron) finish(ctx context.Context) error {
	if err := c.readStatus(ctx); err != nil {
		return err
	}
	c.tasksMu.Lock()
	defer c.tasksMu.Unlock()
	allowed := int(c.now() / cronPeriod)
	for _, i := range c.instances {
		if i.Phase != job.Succeeded {
			allowed++
		}
	}
	if len(c.ran) > allowed {
		c.breach(runsCount, "the cron job has run %d tasks, and its schedule allows %d", len(c.ran), allowed)
	}
	return nil
}
