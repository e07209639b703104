package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
)

// waitPoll is the interval between checks whether the cluster is ready.
const waitPoll = 100 * time.Millisecond

func newWait(o *cli.Options) *cobra.Command {
	agents, process := 1, 0
	timeout := time.Minute
	cmd := &cobra.Command{
		Use: "wait", Short: "Wait until a cluster is ready for work", GroupID: "work", Args: cli.Args(cobra.NoArgs),
		Long:    "Waits until the cluster has a leading master and enough active agents.",
		Example: "  mezzo local & mezzo wait --process $! && mezzo run -- 'echo ready'",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			n, err := waitReady(ctx, c, agents, process)
			if err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), cli.Rows{
				Header: []string{"state", "agents"}, Cells: [][]string{{"ready", fmt.Sprint(n)}}, Value: map[string]int{"agents": n},
			})
		}),
	}
	cmd.Flags().IntVar(&agents, "agents", agents, "`NUMBER` of agents to wait for")
	cmd.Flags().IntVar(&process, "process", 0, "give up when the process with this `PID` ends")
	cmd.Flags().DurationVar(&timeout, "timeout", timeout, "give up after this long")
	return cmd
}

func waitReady(ctx context.Context, c *client.Client, agents, process int) (int, error) {
	last := 0
	for {
		n, err := activeAgents(ctx, c)
		if err == nil {
			last = n
		}
		if process != 0 && !alive(process) {
			return 0, fmt.Errorf("process %d ended before the cluster was ready", process)
		}
		if err == nil && n >= agents {
			return n, nil
		}
		select {
		case <-ctx.Done():
			if err == nil || errors.Is(err, ctx.Err()) {
				err = fmt.Errorf("%d of %d agents are active", last, agents)
			}
			return 0, fmt.Errorf("the cluster is not ready: %w", err)
		case <-time.After(waitPoll):
		}
	}
}

func activeAgents(ctx context.Context, c *client.Client) (int, error) {
	list, err := c.Agents(ctx)
	n := 0
	for _, a := range list {
		if a.GetActive() {
			n++
		}
	}
	return n, err
}
