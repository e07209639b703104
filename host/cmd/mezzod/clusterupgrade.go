package main

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/upgrade"
)

const clusterUpgradeHelp = `Sends each machine its package, checks it there, and makes a backup. Then it restarts the masters,
the agents and the job schedulers with the new programs, while tasks keep running. It stops at the first machine that fails its trial,
which goes back. To continue, run the command again.

A PACKAGE is a .deb, .rpm or .tar.gz file of a release. Pass one for each architecture and package manager in the cluster.
Without any, the command restarts the daemons whose machines already have newer programs.`

func newClusterUpgrade(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "upgrade [PACKAGE...]", Short: "Upgrade Mezzo on all machines", Long: clusterUpgradeHelp,
		Example: "  mezzo cluster upgrade mezzo_0.5.0_amd64.deb mezzo_0.5.0_arm64.deb",
	}
	x := newTrialOperation(o, cmd)
	backup := cmd.Flags().String("backup", "", "`FILE` for the backup (default mezzo-TIME.backup)")
	cmd.Flags().IntVar(&x.pace.Batch, "batch", 0, "`NUMBER` of agents to upgrade at once (default a tenth of all, and at least 5)")
	cmd.RunE = func(cmd *cobra.Command, packages []string) error {
		file := cmp.Or(*backup, time.Now().Format("mezzo-20060102-150405.backup"))
		return x.drive(cmd, func(ctx context.Context, d *rollout.Driver, out io.Writer) (cli.Rows, error) {
			version, err := upgrade.Run(ctx, d, upgrade.Options{Packages: packages, Backup: file, Out: out, Confirm: x.confirm(cmd)})
			return cli.Rows{Notes: []string{"Upgraded. All daemons run " + version + "."}, Value: map[string]string{"version": version}}, err
		})
	}
	return cli.ForAdministrators(cmd)
}
