package scheduler

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/autoscale"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Metrics returns a team's data for a scrape. visible holds the jobs that the reader may see.
func Metrics(t *Team, visible *job.State) metrics.Team {
	m := metrics.Team{Name: t.Name, State: visible, Problem: t.Problem()}
	if s := t.session.Load(); s != nil {
		m.Tally = &s.tally
	}
	return m
}

// samplesOf converts a round of measurements to samples by instance ID. It queries the agents for GPU usage.
func samplesOf(ctx context.Context, t *Team, state *job.State, usage map[step.Task]autoscale.Usage) map[string]metrics.Sample {
	samples, withGPUs := map[string]metrics.Sample{}, map[string][]string{}
	for _, j := range state.Jobs() {
		for i := range state.InstancesFrom(j.Name, 0) {
			u, found := usage[step.Task{ID: i.ID, Agent: i.Agent}]
			if !found {
				continue
			}
			samples[i.ID] = metrics.Sample{Time: u.Time, CPUSeconds: u.CPU, Mem: u.Mem}
			if j.TaskOf(i).Request().GPUAmount() > 0 {
				withGPUs[i.Agent] = append(withGPUs[i.Agent], i.ID)
			}
		}
	}
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(usageCalls)
	for agent, instances := range withGPUs {
		asking.Go(func() error {
			busy, err := busyGPUs(ctx, t.Masters, state.Framework, agent)
			mu.Lock()
			defer mu.Unlock()
			for _, id := range instances {
				s := samples[id]
				s.GPUs = busy[id]
				samples[id] = s
			}
			return err
		})
	}
	_ = asking.Wait() // without an answer, an instance's GPUs count as not measured
	return samples
}

// busyGPUs returns Sample.GPUs for each of a framework's executors on an agent. It uses /containers, as GET_CONTAINERS lacks GPU data.
func busyGPUs(ctx context.Context, masters *leader.Client, framework, agent string) (map[string]*float64, error) {
	ctx, cancel := context.WithTimeout(ctx, usageInterval)
	defer cancel()
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: "/agents/" + url.PathEscape(agent) + "/containers"})
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var containers []struct {
		Framework string `json:"framework_id"`
		Executor  string `json:"executor_id"`
		GPUs      []struct {
			Utilization *float64 `json:"utilization"`
		} `json:"gpus"`
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, maxUsage)).Decode(&containers); err != nil {
		return nil, fmt.Errorf("decode its containers: %w", err)
	}
	busy := map[string]*float64{}
	for _, c := range containers {
		var sum float64
		for _, g := range c.GPUs {
			if c.Framework == framework && g.Utilization != nil {
				sum += *g.Utilization
				busy[c.Executor] = &sum
			}
		}
	}
	return busy, nil
}
