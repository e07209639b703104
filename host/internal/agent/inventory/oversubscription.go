package inventory

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
)

// measureTime is how long the isolators may take to measure all containers for an estimate.
const measureTime = 10 * time.Second

// Oversubscribe passes a plugin's estimates to the agent until ctx ends. Without an estimate, the agent lends nothing more.
func Oversubscribe(ctx context.Context, p *plugin.Plugin, loop *effect.Loop[agent.Event, agent.Effect, agent.State], containers containerizer.Containerizer, log *slog.Logger) {
	interval, failing := oversubscription.DefaultInterval, false
	for {
		event, next, err := estimate(ctx, p, loop.State(), containers)
		if ctx.Err() != nil || loop.Enqueue(ctx, event) != nil {
			return
		}
		switch {
		case err != nil && !failing:
			log.Warn("no estimate; offering no revocable resources", "error", err)
		case err == nil && failing:
			log.Info("estimates resumed")
		}
		interval, failing = cmp.Or(next, min(interval, oversubscription.DefaultInterval)), err != nil
		if backoff.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// estimate measures the containers and asks the plugin. It also returns when to ask again.
func estimate(ctx context.Context, p *plugin.Plugin, s *agent.State, containers containerizer.Containerizer) (agent.Estimated, time.Duration, error) {
	request := s.EstimateRequest()
	ids := make([]string, len(request.Containers))
	for i, c := range request.Containers {
		ids[i] = c.ID
	}
	measuring, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	usage, err := containers.Usage(measuring, ids)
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
