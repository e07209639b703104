package scheduler

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// mostMeasured limits the number of instances in a job.Measurement, because each instance can cost a request to an agent.
	mostMeasured = 50
	measureTime  = 5 * time.Second
)

// Usage asks the agents how much CPU and memory a job's running instances use.
func (t *Team) Usage(ctx context.Context, state *job.State, j *job.Job) job.Measurement {
	running := slices.DeleteFunc(state.Instances(j.Name), func(i *job.Instance) bool { return i.Phase != job.Running })
	result := job.Measurement{Running: len(running), Instances: []job.InstanceUsage{}}
	running = running[:min(len(running), mostMeasured)]
	agents := map[string]bool{}
	for _, i := range running {
		agents[i.Agent] = true
	}
	ctx, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	usage, failures := t.measure(ctx, state.Framework, agents)
	for _, i := range running {
		if u, found := usage[step.Task{ID: i.ID, Agent: i.Agent}]; found {
			request := j.TaskOf(i).Request()
			result.Instances = append(result.Instances, job.InstanceUsage{ID: i.ID, Time: u.Time, CPUs: request.CPUs, Mem: request.Mem, CPUSeconds: u.CPU, MemUsed: u.Mem})
		} else if failure := failures[i.Agent]; failure != "" {
			result.Problem = job.Shorten(fmt.Sprintf("ask agent %s: %s", i.Host, failure))
		}
	}
	return result
}

// PullProgress describes the progress of a job's image pull, or returns "". It checks only one task. It reads the
// progress from the task's stderr, because an agent sends no status updates during a pull.
func (t *Team) PullProgress(ctx context.Context, state *job.State, j *job.Job) string {
	task, agent := j.Pulling.ID, j.Pulling.Agent
	for i := range state.InstancesFrom(j.Name, 0) {
		if task == "" && i.Phase == job.Starting {
			task, agent = i.ID, i.Agent
		}
	}
	if task == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	text := strings.TrimSpace(volumeAgent{t.Masters, agent}.tail(ctx, state.Framework, task, "stderr"))
	if progress, found := strings.CutPrefix(text[strings.LastIndex(text, "\n")+1:], "Pulling image "); found {
		return job.Shorten("pulling " + progress)
	}
	return ""
}
