package scheduler

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// meterInterval is how often the usage of running instances is added to the stored ledger. Reports also count usage that isn't stored yet.
const meterInterval = time.Hour

// startMeter starts metering the team's usage, unless an earlier leader already has.
func (t *Team) startMeter(commit store.Commit) {
	if t.State().Metered().IsZero() {
		_ = commit(t.Name, job.Change{Metered: time.Now().UTC()}) // session.run detects lost leadership
	}
}

// meter periodically adds the usage of running instances to the ledger. It doesn't do so at startup or while there is
// no master, because instances that appear to be running at those times may have ended long ago.
func (s *session) meter(ctx context.Context) error {
	for backoff.Sleep(ctx, meterInterval) == nil {
		if s.team.Problem() != "" {
			continue
		}
		if err := s.commit(s.team.Name, job.Change{Metered: time.Now().UTC()}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// withTimes adds timestamps to a state change. If an instance ended while the scheduler was disconnected, its end time
// is the time that the agent reported, so that nobody is charged for the outage.
func (s *session) withTimes(c job.Change) job.Change {
	if len(c.Instances) == 0 {
		return c
	}
	c.Time, c.EndedAt = s.core.Now, map[string]time.Time{}
	reported := map[string]time.Time{}
	for _, status := range s.updates {
		if seconds := status.GetTimestamp(); seconds > 0 {
			reported[status.GetTaskId().GetValue()] = time.UnixMilli(int64(seconds * 1000)).UTC()
		}
	}
	for _, i := range c.Instances {
		var last time.Time
		for _, id := range i.TaskIDs() {
			if reported[id].After(last) {
				last = reported[id]
			}
		}
		if !i.Phase.Active() && !last.IsZero() && last.Before(s.core.Fleet.Connected) {
			c.EndedAt[i.ID] = last
		}
	}
	return c
}
