package main

import (
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
)

func newCluster(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cluster", Short: "Create, configure or back up a secure cluster, and add or remove machines", GroupID: cli.DaemonGroup,
		Example: "  mezzo cluster init --address 10.0.0.1\n  mezzo cluster join TOKEN --address 10.0.0.2\n  mezzo cluster apply cluster.hcl",
	}
	for _, sub := range []func(*cli.Options) *cobra.Command{
		newClusterInit, newClusterJoin, newClusterLeave, newClusterToken, newClusterBackup, newClusterFollow,
		newClusterRecover, newClusterKeepBackup,
		newClusterApply, newClusterAdopt, newClusterRollback, newClusterExport, newClusterHistory,
		newClusterUpgrade, newClusterReboot, newClusterRotate,
	} {
		cmd.AddCommand(sub(o))
	}
	return cmd
}
