package scheduler

import (
	"cmp"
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

// Metrics returns a team's data for a scrape. Pass a state with only the jobs that the reader may see.
func (t *Team) Metrics(visible *job.State) metrics.Team {
	m := metrics.Team{Name: t.Name, State: visible, Problem: t.Problem()}
	if s := t.session.Load(); s != nil {
		m.Tally = &s.tally
	}
	return m
}

// samplesOf converts a round of measurements to samples by instance ID. It queries the agents for GPU usage.
func (t *Team) samplesOf(ctx context.Context, state *job.State, usage map[step.Task]autoscale.Usage) map[string]metrics.Sample {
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
			reports, err := containersOn(ctx, t.Masters, state.Framework, agent)
			mu.Lock()
			defer mu.Unlock()
			for _, id := range instances {
				s := samples[id]
				s.GPUs = reports[id].busyGPUs()
				samples[id] = s
			}
			return err
		})
	}
	_ = asking.Wait() // without an answer, an instance's GPUs count as not measured
	return samples
}

// containerReport is an executor's entry in an agent's /containers response. The scheduler uses that route because
// GET_CONTAINERS doesn't report GPUs or connections. A pointer field is nil if the agent doesn't measure the value.
type containerReport struct {
	Framework  string `json:"framework_id"`
	Executor   string `json:"executor_id"`
	Statistics struct {
		Timestamp     float64  `json:"timestamp"`
		UserSeconds   *float64 `json:"cpus_user_time_secs"`
		SystemSeconds float64  `json:"cpus_system_time_secs"`
	} `json:"statistics"`
	GPUs        []gpuReport `json:"gpus"`
	Connections *int        `json:"connections"`
}

type gpuReport struct {
	Utilization *float64 `json:"utilization"`
}

// busyGPUs returns the sum of the GPUs' utilization, or nil if the agent doesn't measure it. c can be nil.
func (c *containerReport) busyGPUs() (sum *float64) {
	if c == nil {
		return nil
	}
	for _, g := range c.GPUs {
		if g.Utilization != nil {
			sum = cmp.Or(sum, new(0.0))
			*sum += *g.Utilization
		}
	}
	return sum
}

// containersOn fetches an agent's reports about a framework's executors. They're keyed by executor ID.
func containersOn(ctx context.Context, masters *leader.Client, framework, agent string) (map[string]*containerReport, error) {
	ctx, cancel := context.WithTimeout(ctx, usageInterval)
	defer cancel()
	path := "/agents/" + url.PathEscape(agent) + "/containers?show_connections=true"
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: path})
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var containers []containerReport
	if err := json.NewDecoder(io.LimitReader(response.Body, maxUsage)).Decode(&containers); err != nil {
		return nil, fmt.Errorf("decode its containers: %w", err)
	}
	reports := map[string]*containerReport{}
	for _, c := range containers {
		if c.Framework == framework {
			reports[c.Executor] = &c
		}
	}
	return reports, nil
}
