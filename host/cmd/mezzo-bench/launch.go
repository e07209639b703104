package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// oneByOne is how many tasks are launched one after the other, for the latencies.
const oneByOne = 200

func newLaunch(r *report, bin *string) *cobra.Command {
	tasks, user := 500, "root"
	cmd := &cobra.Command{
		Use: "launch", Short: "Measure task launches on one agent, over HTTP",
		Long: `Launches /bin/true tasks on one agent through the scheduler API: all at once to measure throughput,
and one at a time to measure latency. Latency is the time from sending ACCEPT to receiving
TASK_RUNNING and TASK_FINISHED, and includes acknowledging TASK_STARTING. As a baseline, it also
runs the same program in a bare fork/exec loop.

Tasks run as root by default. Other users' tasks need more mounts, which hide parts of the machine
from them, so pass --user to measure what a tenant's launch costs. Compare only runs with the same user.`,
		Example: `  mezzo-bench launch
  mezzo-bench launch --user nobody`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Minute)
			defer cancel()
			c, err := startCluster(ctx, *bin, tasks)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, c.stop()) }()
			figures, err := measureLaunch(ctx, c, tasks, user)
			if err != nil {
				return fmt.Errorf("%w%s", err, c.logTail())
			}
			return r.print(append(c.configuration(), "tasks run as "+user), figures)
		},
	}
	cmd.Flags().IntVar(&tasks, "tasks", tasks, "how many tasks to launch at once; an agent has room for about 1,900")
	cmd.Flags().StringVar(&user, "user", user, "run the tasks as this `USER`; try nobody to measure an ordinary task")
	return cmd
}

func measureLaunch(ctx context.Context, c *cluster, tasks int, user string) ([]figure, error) {
	s, err := subscribeAs(ctx, c.master, user)
	if err != nil {
		return nil, err
	}
	defer s.close(ctx)
	forks, err := forkExec(tasks)
	if err != nil {
		return nil, err
	}
	var running, finished []time.Duration
	for i := range oneByOne {
		r, f, err := launchOne(ctx, s, fmt.Sprintf("one-%d", i), unchanged)
		if err != nil {
			return nil, err
		}
		running, finished = append(running, r), append(finished, f)
	}
	before, err := c.cpuTime()
	if err != nil {
		return nil, err
	}
	rate, err := launchMany(ctx, s, tasks)
	if err != nil {
		return nil, err
	}
	after, err := c.cpuTime()
	if err != nil {
		return nil, err
	}
	return []figure{
		{"tasks_per_second", "1/s", rate, "150"},
		{"accept_to_running_ms", "ms", quantilesOf(running), ""},
		{"accept_to_finished_ms", "ms", quantilesOf(finished), "p50 25"},
		{"fork_exec_per_second", "1/s", forks, ""},
		{"launches_per_fork_exec", "", rate / forks, ""},
		{"cpu_ms_per_task", "ms", (after - before) * 1000 / float64(tasks), ""},
	}, nil
}

// forkExec runs the tasks' program in a bare loop.
func forkExec(n int) (perSecond float64, err error) {
	start := time.Now()
	for range n {
		if err := exec.Command("/bin/true").Run(); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(start).Seconds(), nil
}

func unchanged(t *mesos.TaskInfo) *mesos.TaskInfo { return t }

// launchOne launches a task, changed by change, and returns the times from ACCEPT to TASK_RUNNING and to TASK_FINISHED.
func launchOne(ctx context.Context, s *testScheduler, id string, change func(*mesos.TaskInfo) *mesos.TaskInfo) (running, finished time.Duration, err error) {
	offer, err := s.offer(ctx, taskCPUs)
	if err != nil {
		return 0, 0, err
	}
	sent := time.Now()
	if err := s.launch(ctx, offer, []*mesos.TaskInfo{change(task(id, "/bin/true", offer))}); err != nil {
		return 0, 0, err
	}
	for {
		e, err := s.next(ctx, scheduler.Event_UPDATE)
		if err != nil {
			return 0, 0, err
		}
		status := e.event.GetUpdate().GetStatus()
		if err := s.acknowledge(ctx, status); err != nil {
			return 0, 0, err
		}
		switch status.GetState() {
		case mesos.TaskState_TASK_STARTING:
		case mesos.TaskState_TASK_RUNNING:
			running = e.at.Sub(sent)
		case mesos.TaskState_TASK_FINISHED:
			return running, e.at.Sub(sent), nil
		default:
			return 0, 0, fmt.Errorf("task %s: %s: %s", id, status.GetState(), status.GetMessage())
		}
	}
}

func launchMany(ctx context.Context, s *testScheduler, n int) (perSecond float64, err error) {
	offer, err := s.offer(ctx, float64(n)*taskCPUs)
	if err != nil {
		return 0, err
	}
	var infos []*mesos.TaskInfo
	for i := range n {
		infos = append(infos, task(fmt.Sprintf("many-%d", i), "/bin/true", offer))
	}
	start := time.Now()
	if err := s.launch(ctx, offer, infos); err != nil {
		return 0, err
	}
	for done := 0; done < n; {
		e, err := s.next(ctx, scheduler.Event_UPDATE)
		if err != nil {
			return 0, fmt.Errorf("%d of %d tasks have finished: %w", done, n, err)
		}
		status := e.event.GetUpdate().GetStatus()
		if err := s.acknowledge(ctx, status); err != nil {
			return 0, err
		}
		switch status.GetState() {
		case mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING:
		case mesos.TaskState_TASK_FINISHED:
			done++
		default:
			return 0, fmt.Errorf("task %s: %s: %s", status.GetTaskId().GetValue(), status.GetState(), status.GetMessage())
		}
	}
	return float64(n) / time.Since(start).Seconds(), nil
}
