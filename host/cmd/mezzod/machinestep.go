package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/reboot"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rotate"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/step"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/upgrade"
)

// newMachineStep returns the command that an agent runs for a request to /machine/ACTION/STEP.
func newMachineStep(*cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: step.Command + " ACTION STEP AGENT_FILE", Short: "Run a step of a cluster command on this machine", Hidden: true,
		Args: cli.Args(cobra.ExactArgs(3)),
		RunE: func(cmd *cobra.Command, a []string) error {
			steps := map[string]map[string]step.Func{"reboot": reboot.Steps(), "rotate": rotate.Steps(), "upgrade": upgrade.Steps()}
			if err := step.Run(cmd.Context(), steps[a[0]], a[1], a[2], cmd.InOrStdin(), cmd.OutOrStdout()); err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), err) // without a prefix, since it becomes part of the command's error
				return cli.ExitError(cli.ExitFailed)
			}
			return nil
		},
	}
}
