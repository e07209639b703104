package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// clusterChange is a run of a command that changes the cluster's file.
type clusterChange struct {
	*clusterOperation

	message string
	// teams is nil if the file has none. adopt makes the shipped policies follow the release, as the first revision does anyway.
	teams *teamfile.File
	adopt bool
}

// newClusterChange adds the flags of a rollout to a command.
func newClusterChange(o *cli.Options, cmd *cobra.Command) *clusterChange {
	x, flags := &clusterChange{clusterOperation: newTrialOperation(o, cmd)}, cmd.Flags()
	flags.StringVarP(&x.message, "message", "m", "", "`TEXT` for the history")
	flags.IntVar(&x.pace.Canaries, "canaries", 1, "`NUMBER` of machines of each kind to change first")
	flags.IntVar(&x.pace.Batch, "batch", 0, "`NUMBER` of machines in each later batch (default a tenth of all, and at least 5)")
	return x
}

// clusterPlan is all that a clusterChange would do, and its JSON output.
type clusterPlan struct {
	*rollout.Plan

	Teams   *teamfile.Plan `json:"teams,omitempty"`
	Applied bool           `json:"applied"`

	// sides are the changes beside the machines', which follow the rollout.
	sides []func() error
}

// run rolls out a change. It calls choose while it holds the lease, so nobody else changes the file in between.
func (x *clusterChange) run(cmd *cobra.Command, choose func(rollout.Stored) (rollout.Change, error)) error {
	if x.pace.Canaries < 1 || x.pace.Batch < 0 {
		return cli.UsageError{Err: errors.New("--canaries must be above 0, and --batch can't be negative")}
	}
	return x.withLease(cmd, func(ctx context.Context, driver *rollout.Driver, out io.Writer) (rows cli.Rows, err error) {
		plan, c := &clusterPlan{}, driver.Client()
		if plan.Plan, err = driver.Plan(ctx, choose); err != nil {
			return rows, err
		}
		plan.Show(out)
		if err := errors.Join(x.planPolicies(cmd, out, c, plan), x.planTeams(cmd, out, c, plan)); err != nil {
			return rows, err
		}
		note := fmt.Sprintf("Nothing changes. The cluster has revision %d.", plan.Revision)
		switch {
		case !plan.Pending() && len(plan.sides) == 0:
		case x.dryRun:
			note = dryRunNote
		default:
			err = x.apply(cmd, driver, plan)
			plan.Applied, note = true, fmt.Sprintf("Applied. The cluster has revision %d.", plan.Revision)
		}
		return cli.Rows{Notes: []string{note}, Value: plan}, err
	})
}

func (x *clusterChange) apply(cmd *cobra.Command, driver *rollout.Driver, plan *clusterPlan) error {
	if err := cli.ConfirmChange(cmd, x.yes, "Apply these changes?"); err != nil {
		return err
	}
	if plan.Pending() {
		if err := driver.Run(cmd.Context(), plan.Plan, x.message); err != nil {
			return err
		}
	}
	for _, side := range plan.sides {
		if err := side(); err != nil {
			return fmt.Errorf("revision %d is on the machines, but the rest of the change failed: %w", plan.Revision, err)
		}
	}
	return nil
}

func (x *clusterChange) planPolicies(cmd *cobra.Command, out io.Writer, c *client.Client, plan *clusterPlan) error {
	if !x.adopt && !plan.IsFirst() {
		return nil
	}
	adoption, err := policy.PlanAdoption(cmd.Context(), replica.Client{Masters: c.Client})
	if err != nil || !adoption.Pending() {
		return err
	}
	adoption.Show(out)
	plan.sides = append(plan.sides, func() error { return adoption.Apply(cmd.Context(), out) })
	return nil
}

func (x *clusterChange) planTeams(cmd *cobra.Command, out io.Writer, c *client.Client, plan *clusterPlan) (err error) {
	if x.teams == nil {
		return nil
	}
	ctx, cluster := cmd.Context(), &teamCluster{documents: replica.Client{Masters: c.Client}, api: c}
	if err := cluster.read(ctx); err != nil {
		return err
	}
	if plan.Teams, err = x.teams.Plan(cluster.Cluster, nil); err != nil {
		return err
	}
	change := &teamChange{o: x.o}
	readers, err := change.review(cmd, out, cluster, plan.Teams)
	if err != nil || len(plan.Teams.Changes) == 0 {
		return err
	}
	plan.sides = append(plan.sides, func() error {
		notes, err := change.apply(ctx, cluster, readers, plan.Teams)
		for _, note := range notes {
			fmt.Fprintln(out, note)
		}
		return err
	})
	return nil
}
