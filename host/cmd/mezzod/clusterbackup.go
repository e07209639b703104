package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
)

const clusterBackupHelp = `Saves the users, teams, policies, certificates, jobs, secrets, uploads and usage of a running cluster. It doesn't save volumes,
or your edits of the files in /etc/mezzo. Any administrator can run it, from any machine.

The file is encrypted with the masters' /etc/mezzo/cluster.key, so keep a copy of that key in another place. An existing file is
replaced once the new one is complete. To restore it, run 'mezzo cluster init --restore FILE --key FILE' on a new machine.`

func newClusterBackup(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "backup FILE", Short: "Save the whole cluster, except volumes, to a file", Long: clusterBackupHelp, Args: cli.Args(cobra.ExactArgs(1)),
		Example: "  mezzo cluster backup cluster.backup",
		RunE: func(cmd *cobra.Command, a []string) error {
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			saved, err := machine.Backup(cmd.Context(), c, a[0])
			if err != nil {
				return err
			}
			for _, name := range saved.LostUploads {
				fmt.Fprintf(cmd.ErrOrStderr(), "The backup lacks the upload %s, because no scheduler has it. Its team must run that job again.\n", name)
			}
			if o.Output == "json" {
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: saved})
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Saved the cluster to %s, without its volumes.\n"+
				"To restore it, you need the masters' cluster.key. Keep a copy of that in another place.\n", saved.File)
			return nil
		},
	}
}

// newClusterKeepBackup returns the command that a master runs on a timer. It prints a replica.BackupReport, also after a failure.
func newClusterKeepBackup(*cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "keep-backup FILE", Short: "Back up the cluster on this master's machine, if that is due", Hidden: true,
		Args: cli.Args(cobra.ExactArgs(1)), Example: "  mezzo cluster keep-backup /etc/mezzo/master.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			ctx, cancel := context.WithCancel(cmd.Context())
			go func() {
				defer cancel()
				_, _ = io.Copy(io.Discard, cmd.InOrStdin()) // the input ends when the master does
			}()
			return json.NewEncoder(cmd.OutOrStdout()).Encode(machine.KeepBackup(ctx, a[0]))
		},
	}
}
