package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
)

const clusterRecoverHelp = `Makes this machine the only master and job scheduler of a cluster that has lost its majority.
Run it as root. Tasks keep running, but changes that haven't reached this machine are lost. The other masters' machines leave the
cluster if they don't answer, and their tasks count as gone. If you have no administrator's login here, you get one as recovery-admin.

The command refuses if the masters have a majority, or if another survivor has newer data. If it's interrupted, run it again.`

func newClusterRecover(*cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "recover", Short: "Continue with this master after the majority is lost", Long: clusterRecoverHelp, Args: cli.Args(cobra.NoArgs),
		Example: "  mezzo cluster recover",
	}
	dir := cmd.Flags().String("dir", "", "the `FOLDER` that this machine was set up in")
	sure := cmd.Flags().Bool("yes", false, "confirm that the missing masters are off for good")
	timeout := cmd.Flags().Duration("timeout", 5*time.Minute, "how long the daemons may take to become ready")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		m, err := machine.Open(*dir, cmd.OutOrStdout())
		if err != nil {
			return err
		}
		return m.Recover(cmd.Context(), *timeout, func(explanation string) error {
			fmt.Fprintln(cmd.OutOrStdout(), explanation)
			return cli.ConfirmChange(cmd, *sure, "Are the missing masters off for good?")
		})
	}
	return cmd
}
