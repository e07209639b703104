package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
)

// A figure is the median of so many rounds, or of fewer, but not fewer than the least, when they take long.
const (
	mostRounds  = 101
	leastRounds = 9
	longRounds  = 5 * time.Second
)

// allocatorFigures has the median times.
type allocatorFigures struct {
	First float64 `json:"first_allocation_ms"`
	Cycle float64 `json:"cycle_1pct_ms"`
}

func newAllocator(r *report, bin *string) *cobra.Command {
	agents, frameworks, roles := 1000, 100, 20
	cmd := &cobra.Command{
		Use: "allocator", Short: "Measure how fast the DRF allocator offers a cluster's resources",
		Long: `Gives the DRF plugin an idle cluster and measures how long it takes until all resources are
proposed and accepted. Then it times one cycle after 1% of the agents have changed. Each result is
the median of many rounds.

The allocator works for a master. The time includes the state machine's work on the tasks that have
ended and on the proposals, up to encoding the offers for the frameworks.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Minute)
			defer cancel()
			process, err := newAllocatorProcess(ctx, *bin)
			if err != nil {
				return err
			}
			defer process.close()
			inMaster, err := measureInMaster(ctx, process, agents, frameworks, roles)
			if err != nil {
				return err
			}
			return r.print([]string{
				fmt.Sprintf("%d agents of 24 cpus, %d frameworks in %d roles; TLS between host and plugin", agents, frameworks, roles),
				"the master without registry, authorizer and sockets",
			}, []figure{{"master_plugin", "ms", inMaster, ""}})
		},
	}
	cmd.Flags().IntVar(&agents, "agents", agents, "how many agents the cluster has")
	cmd.Flags().IntVar(&frameworks, "frameworks", frameworks, "how many frameworks")
	cmd.Flags().IntVar(&roles, "roles", roles, "how many roles the frameworks are in")
	return cmd
}

// measureInMaster measures the allocator at work for a master.
func measureInMaster(ctx context.Context, process *pluginProcess, agents, frameworks, roles int) (f allocatorFigures, err error) {
	b, err := newBenchMaster(ctx, process, agents, frameworks, roles)
	if err != nil {
		return f, err
	}
	defer b.close(ctx) //nolint:errcheck // nothing that was measured depends on it
	f.First, err = timeRounds(func(int) (func() error, error) {
		return func() error { return b.first(ctx) }, b.undo(ctx)
	})
	if err != nil {
		return f, err
	}
	f.Cycle, err = timeRounds(func(round int) (func() error, error) {
		endings, err := b.endings(round)
		return func() error { return b.cycle(ctx, endings) }, err
	})
	return f, err
}

// timeRounds calls prepare for each round, and times the function that it returns. The result is the median, in milliseconds.
func timeRounds(prepare func(round int) (func() error, error)) (float64, error) {
	var took []time.Duration
	end := time.Now().Add(longRounds)
	for round := 0; round < mostRounds && (round < leastRounds || time.Now().Before(end)); round++ {
		run, err := prepare(round)
		if err != nil {
			return 0, err
		}
		began := time.Now()
		if err := run(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	return quantilesOf(took).P50, nil
}
