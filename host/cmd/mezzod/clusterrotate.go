package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rotate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
)

const clusterRotateHelp = `Replaces the cluster's key, both CAs and the keys of identity tokens, encrypts the secrets again, and ends
all join tokens and sessions. The masters and job schedulers restart one at a time. Tasks keep running, except for monitoring and heads.

The new key, the new CA and a backup go into a new folder on this machine. Keep the old key, too, for as long as you keep older
backups. If the command stops, run it again.`

// errPrepared ends the first half of the command, whose client trusts only the old CA.
var errPrepared = errors.New("prepared")

func newClusterRotate(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rotate", Short: "Replace the cluster's key and its CAs", Long: clusterRotateHelp, Args: cli.Args(cobra.NoArgs),
		Example: "  mezzo cluster rotate\n  mezzo cluster rotate --compromised --save /media/keys",
	}
	x, r := newClusterOperation(o, cmd), &rotate.Rotation{Options: o}
	cmd.Flags().BoolVar(&r.Compromised, "compromised", false, "trust nothing that the old keys sign, and replace administrators' secrets")
	cmd.Flags().StringVar(&r.Dir, "save", ".", "`FOLDER` below which to save the new key and a backup")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if r.Dir, err = filepath.Abs(r.Dir); err != nil {
			return fmt.Errorf("find --save: %w", err)
		}
		err = x.drive(cmd, func(ctx context.Context, d *rollout.Driver, out io.Writer) (cli.Rows, error) {
			return cli.Rows{}, cmp.Or(r.Prepare(ctx, d, out, x.confirm(cmd)), errPrepared)
		})
		if !errors.Is(err, errPrepared) {
			return err
		}
		o.Login.CAFile = r.Path(bootstrap.CAFile)
		err = x.drive(cmd, func(ctx context.Context, d *rollout.Driver, _ io.Writer) (cli.Rows, error) {
			result, err := r.Run(ctx, d)
			return cli.Rows{Value: result, Notes: append([]string{
				"The cluster has new keys, and refuses the old ones. The CA's fingerprint is " + result.Fingerprint + ".",
				"Move " + result.Folder + " to a safe place. It has the new key, the CA and a backup.",
			}, result.Notes...)}, err
		})
		if err != nil {
			return fmt.Errorf("%w\nThe rotation is unfinished, so no machine can join. To continue, run this command again. "+
				"Without a saved login, pass --ca-file %s", err, o.Login.CAFile)
		}
		return nil
	}
	return cli.ForAdministrators(cmd)
}
