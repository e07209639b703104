package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// idle is how long the cluster is left alone before its memory is read.
const idle = 5 * time.Second

func newMemory(r *report, bin *string) *cobra.Command {
	tasks := 50
	cmd := &cobra.Command{
		Use: "memory", Short: "Measure memory used by the daemons, each task, and the master's state",
		Long: `Measures the resident memory of an idle master and agent. Then it launches sleeping tasks and
measures the growth in proportional set size (PSS) of Mezzo's processes: the agent, its plugins, and
each task's mezzo-init, but not sleep itself. Finally, it loads 100,000 tasks into an in-process
copy of the master's state machine.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), 5*time.Minute)
			defer cancel()
			c, err := startCluster(ctx, *bin, tasks)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, c.stop()) }()
			figures, err := measureMemory(ctx, c, tasks)
			if err != nil {
				return fmt.Errorf("%w%s", err, c.logTail())
			}
			return r.print(c.configuration(), figures)
		},
	}
	cmd.Flags().IntVar(&tasks, "tasks", tasks, "how many tasks to have running")
	return cmd
}

func measureMemory(ctx context.Context, c *cluster, tasks int) ([]figure, error) {
	time.Sleep(idle)
	master, err := memoryOf(c.masterProcess.Process.Pid)
	if err != nil {
		return nil, err
	}
	agent, err := memoryOf(c.agentProcess.Process.Pid)
	if err != nil {
		return nil, err
	}
	ours := func(pid int) bool { return !isSleep(pid) }
	before, err := memoryBelow(c.agentProcess.Process.Pid, ours)
	if err != nil {
		return nil, err
	}
	s, err := subscribe(ctx, c.master)
	if err != nil {
		return nil, err
	}
	defer s.close(ctx)
	if err := runSleepers(ctx, s, tasks); err != nil {
		return nil, err
	}
	time.Sleep(idle)
	after, err := memoryBelow(c.agentProcess.Process.Pid, ours)
	if err != nil {
		return nil, err
	}
	perTask, err := masterBytesPerTask(100_000)
	if err != nil {
		return nil, err
	}
	return []figure{
		{"master_rss_mib", "MiB", master.rss, "40"},
		{"agent_rss_mib", "MiB", agent.rss, "40"},
		{"agent_with_plugins_rss_mib", "MiB", before.rss, "120"},
		{"per_task_pss_mib", "MiB", (after.pss - before.pss) / float64(tasks), "4"},
		{"master_bytes_per_task", "bytes", perTask, "1500"},
	}, nil
}

// runSleepers launches tasks that sleep and waits until all are running.
func runSleepers(ctx context.Context, s *testScheduler, n int) error {
	offer, err := s.offer(ctx, float64(n)*taskCPUs)
	if err != nil {
		return err
	}
	var infos []*mesos.TaskInfo
	for i := range n {
		infos = append(infos, sleeper(fmt.Sprintf("sleep-%d", i), offer))
	}
	if err := s.launch(ctx, offer, infos); err != nil {
		return err
	}
	return s.awaitRunning(ctx, n)
}

// awaitRunning waits until n more tasks are running.
func (s *testScheduler) awaitRunning(ctx context.Context, n int) error {
	for running := 0; running < n; {
		e, err := s.next(ctx, scheduler.Event_UPDATE)
		if err != nil {
			return err
		}
		status := e.event.GetUpdate().GetStatus()
		if err := s.acknowledge(ctx, status); err != nil {
			return err
		}
		switch status.GetState() {
		case mesos.TaskState_TASK_STARTING:
		case mesos.TaskState_TASK_RUNNING:
			running++
		default:
			return fmt.Errorf("task %s: %s: %s", status.GetTaskId().GetValue(), status.GetState(), status.GetMessage())
		}
	}
	return nil
}
