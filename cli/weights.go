package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func newWeights(o *Options) *cobra.Command {
	cmd := o.Listing(&cobra.Command{
		Use: "weights", Aliases: []string{"roles"}, Short: "List roles and set their weights", GroupID: "work", Args: Args(cobra.NoArgs),
		Long:    "Lists roles with their weights and what their tasks use, including the roles below them. mem and disk are in MB.",
		Example: "  mezzo weights\n  mezzo weights set eng/web 2",
	}, func(ctx context.Context, c *client.Client, _ []string) (Rows, error) {
		roles, err := c.Roles(ctx)
		rows := Rows{Header: []string{"role", "weight", "frameworks", "cpus", "mem", "disk", "gpus"}, Empty: "You may not see any role.", Value: roles}
		for _, r := range roles {
			line := []string{r.Name, fmt.Sprint(r.Weight), fmt.Sprint(len(r.Frameworks))}
			for _, name := range rows.Header[len(line):] {
				line = append(line, amountIn(r.Allocated, name, "0"))
			}
			rows.Cells = append(rows.Cells, line)
		}
		return rows, err
	})
	cmd.AddCommand(newWeightsSet(o))
	return cmd
}

func newWeightsSet(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "set ROLE WEIGHT", Short: "Set a role's weight", Args: Args(cobra.ExactArgs(2)),
		Long: `Sets a role's weight. If both want more, a role with weight 2 gets twice as much as one with weight 1 and
the same parent. The default is 1. Running tasks are never killed.`,
		Example: "  mezzo weights set eng/web 2\n  mezzo weights set batch 0.5",
		RunE: func(cmd *cobra.Command, a []string) error {
			weight, err := strconv.ParseFloat(a[1], 64)
			if err != nil || !(weight > 0) {
				return UsageError{fmt.Errorf("the weight %q isn't a positive number", a[1])}
			}
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			info := &mesos.WeightInfo{Role: &a[0], Weight: &weight}
			update := &master.Call_UpdateWeights{WeightInfos: []*mesos.WeightInfo{info}}
			if _, err := c.Operator(cmd.Context(), &master.Call{Type: master.Call_UPDATE_WEIGHTS.Enum(), UpdateWeights: update}); err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), Rows{Notes: []string{fmt.Sprintf("Weight of %s set to %v.", a[0], weight)}, Value: info})
		},
	}
}
