package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// growthBatch is how many tasks run at once.
const growthBatch = 200

func newGrowth(r *report, bin *string) *cobra.Command {
	c, tasks := &defaultCluster{tasks: growthBatch}, 0
	cmd := &cobra.Command{
		Use: "growth", Short: "Measure how the agent's memory grows over many launches",
		Long: `Runs three arrays of short tasks without an image, as a team's jobs. It reads the agent's resident
memory (RSS) and proportional set size (PSS) while the agent is idle, and ten seconds after each array.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.run(cmd.Context(), r, *bin, func(ctx context.Context) ([]figure, error) { return c.measureGrowth(ctx, tasks) })
		},
	}
	countFlag(cmd, &tasks, "tasks", 10_000, "how many tasks to launch in each round")
	return cmd
}

func (c *defaultCluster) measureGrowth(ctx context.Context, tasks int) ([]figure, error) {
	time.Sleep(idle)
	first, _, err := c.memory("agent")
	if err != nil {
		return nil, err
	}
	figures := []figure{{"agent_rss_mib_idle", "MiB", first.rss, ""}, {"agent_pss_mib_idle", "MiB", first.pss, ""}}
	for round := 1; round <= 3; round++ {
		if _, err := c.jobs.runTrue(ctx, job.Spec{MaxParallel: growthBatch}, tasks); err != nil {
			return nil, err
		}
		time.Sleep(2 * idle) // the agent first cleans up, and then returns its garbage to the system
		agent, _, err := c.memory("agent")
		if err != nil {
			return nil, err
		}
		figures = append(figures,
			figure{fmt.Sprintf("agent_rss_mib_after_%d", round*tasks), "MiB", agent.rss, fmt.Sprintf("%.2f", 1.5*first.rss)},
			figure{fmt.Sprintf("agent_pss_mib_after_%d", round*tasks), "MiB", agent.pss, ""})
	}
	return figures, nil
}
