package daemon

import (
	"cmp"
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
)

// measureTime is how long the isolators may take to measure all containers for an estimate.
const measureTime = 10 * time.Second

// oversubscribe passes a plugin's estimates to the agent until ctx ends. Without an estimate, the agent lends nothing more.
func (a *agentDaemon) oversubscribe(ctx context.Context, p *plugin.Plugin) {
	interval, failing := oversubscription.DefaultInterval, false
	for {
		event, next, err := a.estimate(ctx, p)
		if ctx.Err() != nil || a.loop.Enqueue(ctx, event) != nil {
			return
		}
		switch {
		case err != nil && !failing:
			a.Log.Warn("no estimate; offering no revocable resources", "error", err)
		case err == nil && failing:
			a.Log.Info("estimates resumed")
		}
		interval, failing = cmp.Or(next, min(interval, oversubscription.DefaultInterval)), err != nil
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		}
	}
}

// estimate measures the containers and asks the plugin. It also returns when to ask again.
func (a *agentDaemon) estimate(ctx context.Context, p *plugin.Plugin) (agent.Estimated, time.Duration, error) {
	request := a.State().EstimateRequest()
	ids := make([]string, len(request.Containers))
	for i, c := range request.Containers {
		ids[i] = c.ID
	}
	measuring, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	usage, err := a.containers.Usage(measuring, ids)
	if err != nil {
		return agent.Estimated{}, 0, err
	}
	for i, id := range ids {
		request.Containers[i].Usage = usageForEstimate(usage[id])
	}
	e, revocable, err := plugin.Estimate(ctx, p, request)
	if err != nil {
		return agent.Estimated{}, 0, err
	}
	return agent.Estimated{Revocable: revocable, Preempt: e.Preempt}, cmp.Or(e.Interval, oversubscription.DefaultInterval), nil
}

// usageForEstimate returns nil if a figure is missing.
func usageForEstimate(u isolator.Usage) *oversubscription.Usage {
	memory := cmp.Or(u.MemTotalBytes, u.MemRSSBytes)
	if memory == nil || u.CPUsUserTimeSecs == nil || u.CPUsSystemTimeSecs == nil {
		return nil
	}
	seconds := *u.CPUsUserTimeSecs + *u.CPUsSystemTimeSecs
	return &oversubscription.Usage{Timestamp: u.Timestamp, CPUsTime: time.Duration(seconds * float64(time.Second)), MemoryBytes: *memory}
}
