package main

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// idle is how long the cluster is left alone before its memory is read.
const idle = 5 * time.Second

func newMemory(r *report, bin *string) *cobra.Command {
	c := &defaultCluster{}
	cmd := &cobra.Command{
		Use: "memory", Short: "Measure memory used by the daemons and each task",
		Long: `Measures the resident memory of an idle master, job scheduler and agent. Then it runs a team's
service of sleeping tasks with an image, and measures the growth in proportional set size (PSS) of the
agent, its plugins, and each task's mezzo-init, but not sleep itself.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context(), r, *bin, c.measureMemory) },
	}
	countFlag(cmd, &c.tasks, "tasks", 50, "how many tasks to have running")
	return cmd
}

func (c *defaultCluster) measureMemory(ctx context.Context) ([]figure, error) {
	time.Sleep(idle)
	master, masterWithPlugins, masterErr := c.memory("master")
	scheduler, _, schedulerErr := c.memory("jobs")
	agent, before, agentErr := c.memory("agent")
	image, err := c.serveImage(imageSize{})
	if err := cmp.Or(masterErr, schedulerErr, agentErr, err); err != nil {
		return nil, err
	}
	sleeper := job.Task{Image: image, Args: []string{"sleep", "100000"}, CPUs: taskCPUs, Mem: taskMem}
	service := job.Spec{Name: "sleep", Count: &c.tasks, Task: sleeper, Update: &job.Update{HealthyFor: "0s"}}
	if _, err := c.jobs.deploy(ctx, service); err != nil {
		return nil, err
	}
	time.Sleep(idle)
	_, after, agentErr := c.memory("agent")
	return []figure{
		{"master_rss_mib", "MiB", master.rss, ""},
		{"master_with_plugins_rss_mib", "MiB", masterWithPlugins.rss, ""},
		{"scheduler_rss_mib", "MiB", scheduler.rss, ""},
		{"agent_rss_mib", "MiB", agent.rss, ""},
		{"agent_with_plugins_rss_mib", "MiB", before.rss, ""},
		{"agent_with_plugins_pss_mib", "MiB", before.pss, ""},
		{"per_task_pss_mib", "MiB", (after.pss - before.pss) / float64(c.tasks), "4"},
	}, agentErr
}
