package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

func newPs(r *report, bin *string) *cobra.Command {
	cmd := &cobra.Command{Use: "ps", Short: "Measure `mezzo ps` with many tasks", Args: cobra.NoArgs}
	tasks := fullAgentsFlag(cmd, "tasks", 10_000)
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Minute)
		defer cancel()
		c, err := startCluster(ctx, *bin, 0)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.stop()) }()
		if err := c.reportTasks(ctx, *tasks); err != nil {
			return err
		}
		ps := func() error {
			out, err := exec.CommandContext(ctx, filepath.Join(c.bin, "mezzo"), "ps", "--master", c.master).Output()
			if n := bytes.Count(out, []byte("\n")) - 1; err == nil && n != *tasks {
				return fmt.Errorf("mezzo ps lists %d of %d tasks", n, *tasks)
			}
			return err
		}
		for err := ps(); err != nil; err = ps() {
			if backoff.Sleep(ctx, time.Second) != nil {
				return fmt.Errorf("%w%s", err, c.logTail())
			}
		}
		took, err := medianOf5(ps)
		if err != nil {
			return err
		}
		return r.print(append(c.configuration(), fmt.Sprintf("%d tasks that simulated agents report, median of 5", *tasks)),
			[]figure{{key: "ps_ms", unit: "ms", value: took, target: "200"}})
	}
	return cmd
}

// reportTasks connects simulated agents with running tasks, until ctx ends.
func (c *cluster) reportTasks(ctx context.Context, tasks int) error {
	socket, err := get(ctx, c.master, "/agent-listener")
	if err != nil {
		return err
	}
	var agents crowd.Crowd
	for n := range tasks / tasksPerAgent {
		r, err := fullRegistration(fmt.Sprintf("bench-S%d", n), n)
		if err != nil {
			return err
		}
		if err := agents.Add(ctx, r, []string{c.master}, crowd.Direct("unix", strings.TrimPrefix(string(socket), "unix:"))); err != nil {
			return err
		}
	}
	return nil
}
