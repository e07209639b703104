package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
)

const dryRunNote = "This was a dry run, so nothing has changed."

// clusterOperation is a run of a command that shows a plan, asks, and then goes through the cluster's machines.
type clusterOperation struct {
	o           *cli.Options
	yes, dryRun bool
	pace        rollout.Pace
}

// operation is the work of such a command. It writes its plan to out, and returns what to print at the end.
type operation func(ctx context.Context, d *rollout.Driver, out io.Writer) (cli.Rows, error)

// newClusterOperation adds the flags that all such commands have.
func newClusterOperation(o *cli.Options, cmd *cobra.Command) *clusterOperation {
	x, flags := &clusterOperation{o: o}, cmd.Flags()
	flags.BoolVarP(&x.yes, "yes", "y", false, "don't ask for confirmation")
	flags.BoolVar(&x.dryRun, "dry-run", false, "only check, and show what would change")
	flags.DurationVar(&x.pace.Timeout, "timeout", 2*time.Minute, "how long a machine may take to check or use the change")
	return x
}

// newTrialOperation is like newClusterOperation, for a command that puts each machine through a trial.
func newTrialOperation(o *cli.Options, cmd *cobra.Command) *clusterOperation {
	x, flags := newClusterOperation(o, cmd), cmd.Flags()
	flags.DurationVar(&x.pace.HealthyFor, "healthy-for", 10*time.Second, "how long to watch each batch")
	flags.BoolVar(&x.pace.NoTrial, "no-trial", false, "don't run the trial container")
	return x
}

// withLease does the work while no other command can change the machines.
func (x *clusterOperation) withLease(cmd *cobra.Command, work operation) error {
	if x.pace.HealthyFor < 0 || x.pace.Timeout <= 0 {
		return cli.UsageError{Err: errors.New("--timeout must be above 0, and --healthy-for can't be negative")}
	}
	c, err := x.o.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	if x.o.Output == "json" {
		out = cmd.ErrOrStderr()
	}
	driver, err := rollout.Begin(ctx, c, x.pace, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	defer driver.Close(ctx)
	rows, err := work(ctx, driver, out)
	if errors.Is(err, errDryRun) {
		rows.Notes = []string{dryRunNote}
	} else if err != nil {
		return err
	}
	return x.o.Print(cmd.OutOrStdout(), rows)
}

// drive is like withLease, for work that restarts daemons. That would end the trials of an unfinished rollout, so drive refuses then.
func (x *clusterOperation) drive(cmd *cobra.Command, work operation) error {
	return x.withLease(cmd, func(ctx context.Context, d *rollout.Driver, out io.Writer) (cli.Rows, error) {
		stored, err := rollout.Read(ctx, d.Client())
		if err == nil {
			err = stored.CheckFinished()
		}
		if err != nil {
			return cli.Rows{}, err
		}
		return work(ctx, d, out)
	})
}

// confirm returns the function that asks the plan's question. The work must return that function's error, which also ends a dry run.
func (x *clusterOperation) confirm(cmd *cobra.Command) func(question string) error {
	return func(question string) error {
		if x.dryRun {
			return errDryRun
		}
		return cli.ConfirmChange(cmd, x.yes, question)
	}
}
