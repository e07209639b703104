package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/autoscale"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

const (
	// usageInterval is the pause between rounds of measurements, and also how long an agent may take to answer.
	usageInterval = 10 * time.Second
	// usageCalls is how many agents are asked at once.
	usageCalls = 8
	// maxUsage limits the size of an agent's response. Each container takes about 500 bytes.
	maxUsage = 8 << 20
)

// watchUsage periodically measures the instances of autoscaling jobs. While the metrics are being scraped, it measures all jobs.
func (s *session) watchUsage(ctx context.Context) error {
	for {
		if err := backoff.Sleep(ctx, usageInterval); err != nil {
			return err
		}
		state, scraped := s.team.State(), s.tally.Wanted(time.Now())
		agents, scaling := agentsToMeasure(state, scraped)
		usage, failures := s.team.measure(ctx, state.Framework, agents)
		if scaling {
			s.post(func() { s.core.Scalers.Measured(usage, failures) })
		}
		var samples map[string]metrics.Sample
		if scraped {
			samples = s.team.samplesOf(ctx, state, usage)
		}
		s.tally.Measured(samples)
		s.tally.Prune(s.team.State())
	}
}

// agentsToMeasure returns the agents that run an autoscaling job (or any job, if all is true), and whether any job autoscales.
func agentsToMeasure(state *job.State, all bool) (agents map[string]bool, scaling bool) {
	agents = map[string]bool{}
	for _, j := range state.Jobs() {
		if autoscale.Applies(j) {
			scaling = true
		} else if !all {
			continue
		}
		for i := range state.InstancesFrom(j.Name, 0) {
			if i.Phase == job.Running {
				agents[i.Agent] = true
			}
		}
	}
	return agents, scaling
}

func (t *Team) measure(ctx context.Context, framework string, agents map[string]bool) (usage map[step.Task]autoscale.Usage, failures map[string]string) {
	usage, failures = map[step.Task]autoscale.Usage{}, map[string]string{}
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(usageCalls)
	for id := range agents {
		asking.Go(func() error {
			found, err := t.usageOn(ctx, framework, id)
			mu.Lock()
			defer mu.Unlock()
			if maps.Copy(usage, found); err != nil {
				failures[id] = err.Error()
			}
			return nil
		})
	}
	_ = asking.Wait() // always nil: the goroutines record their errors in the failures map
	return usage, failures
}

// usageOn queries an agent through the master, so the scheduler needs no route to the agent, and the agent never sees the team's secret.
func (t *Team) usageOn(ctx context.Context, framework, agentID string) (map[step.Task]autoscale.Usage, error) {
	ctx, cancel := context.WithTimeout(ctx, usageInterval)
	defer cancel()
	request, err := leader.Post("/agents/"+url.PathEscape(agentID)+"/api/v1", &agent.Call{Type: agent.Call_GET_CONTAINERS.Enum()})
	if err != nil {
		return nil, err
	}
	response, err := t.Masters.Do(ctx, request)
	if err != nil {
		return nil, err
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxUsage)
	data, err := leader.Read(response)
	if err != nil {
		return nil, err
	}
	var answer agent.Response
	if err := proto.Unmarshal(data, &answer); err != nil {
		return nil, fmt.Errorf("decode its containers: %w", err)
	}
	usage := map[step.Task]autoscale.Usage{}
	for _, c := range answer.GetGetContainers().GetContainers() {
		if c.GetFrameworkId().GetValue() == framework { // an executor has the same ID as its instance
			usage[step.Task{ID: c.GetExecutorId().GetValue(), Agent: agentID}] = usageOf(c.GetResourceStatistics())
		}
	}
	return usage, nil
}

func usageOf(s *mesos.ResourceStatistics) autoscale.Usage {
	u := autoscale.Usage{Time: time.UnixMicro(int64(s.GetTimestamp() * 1e6))}
	if s == nil {
		return u
	}
	if s.CpusUserTimeSecs != nil {
		u.CPU = new(s.GetCpusUserTimeSecs() + s.GetCpusSystemTimeSecs())
	}
	if bytes := cmp.Or(s.MemRssBytes, s.MemTotalBytes); bytes != nil { // prefer RSS: the total includes page cache, which grows to the limit
		u.Mem = new(float64(*bytes) / (1 << 20))
	}
	return u
}
