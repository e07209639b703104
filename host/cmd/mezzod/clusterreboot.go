package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/reboot"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
)

const clusterRebootHelp = `Drains a machine, reboots it, waits until it has passed its trial, and goes on with the next one.
The masters are last. It first names the services that will be down because of their volumes, and the batch jobs and workspaces that
will end.

The command stops at the first machine that fails. If you run it again, it continues.`

func newClusterReboot(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reboot", Short: "Reboot all machines, one at a time", Long: clusterRebootHelp, Args: cli.Args(cobra.NoArgs),
		Example: "  mezzo cluster reboot\n  mezzo cluster reboot --if-needed --yes",
	}
	x, timeout := newTrialOperation(o, cmd), cmd.Flags().Lookup("timeout")
	x.pace.Timeout = 10 * time.Minute
	timeout.DefValue, timeout.Usage = x.pace.Timeout.String(), "how long a machine may take to come back"
	ifNeeded := cmd.Flags().Bool("if-needed", false, "take only the machines that ask for a reboot")
	moveTimeout := cmd.Flags().Duration("move-timeout", 10*time.Minute, "longest `DURATION` that services get to leave a machine")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return x.drive(cmd, func(ctx context.Context, d *rollout.Driver, out io.Writer) (cli.Rows, error) {
			names, err := reboot.Run(ctx, d, reboot.Options{
				IfNeeded: *ifNeeded, Out: out, Confirm: x.confirm(cmd),
				Drain: func(agent string) error { return cli.DrainSafely(cmd, d.Client(), agent, *moveTimeout) },
			})
			note := fmt.Sprintf("Rebooted %s.", cli.Count(len(names), "machine"))
			if len(names) == 0 {
				note = "No machine needs a reboot."
			}
			return cli.Rows{Notes: []string{note}, Value: map[string]any{"rebooted": names}}, err
		})
	}
	return cli.ForAdministrators(cmd)
}
