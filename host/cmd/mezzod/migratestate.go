package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/cli/migrate"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func newMigrateState(o *cli.Options) *cobra.Command {
	var from leader.Login // Mesos gets its own login, so that the user's Mezzo secret is never sent to another cluster
	var dryRun, overwrite bool
	cmd := &cobra.Command{
		Use: "state --from ADDRESS", Short: "Copy quotas, weights and the maintenance schedule from Mesos", Args: cli.Args(cobra.NoArgs),
		Long: `Reads the quotas, weights and maintenance schedule of a running Mesos master, as far as its ACLs let you see them,
and adds them to the Mezzo cluster that --master names. It changes nothing in Mesos, and removes nothing from Mezzo, so
you can repeat it.

Guarantees are copied even if they exceed the new cluster. A quota from before Mesos 1.9 becomes a guarantee and a limit.
A machine that is down in Mesos is only scheduled in Mezzo.`,
		Example: "  mezzo migrate state --from mesos1:5050 --dry-run\n" +
			"  mezzo migrate state --from mesos1:5050 --from-principal ops --from-secret-file ops.secret",
		RunE: func(cmd *cobra.Command, _ []string) error {
			state, err := readMesosState(cmd.Context(), from)
			if err != nil {
				return err
			}
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			existing, err := migrate.ReadState(cmd.Context(), c)
			if err != nil {
				return fmt.Errorf("read from Mezzo: %w", err)
			}
			if state.Compare(existing, overwrite); !dryRun {
				if err := state.Write(cmd.Context(), c); err != nil {
					return err
				}
			}
			return o.Print(cmd.OutOrStdout(), stateRows(state, dryRun))
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&from.Masters, "from", nil, "`ADDRESS` of a Mesos master, HOST:PORT or a URL; separate several by commas")
	f.StringVar(&from.Principal, "from-principal", "", "`NAME` to log in to Mesos with")
	f.StringVar(&from.SecretFile, "from-secret-file", "", "`FILE` with that principal's secret")
	f.StringVar(&from.TokenFile, "from-token-file", "", "log in to Mesos with the token in this `FILE`")
	f.StringVar(&from.CAFile, "from-ca-file", "", "use HTTPS for Mesos, and trust the CA certificates in this PEM `FILE`")
	f.StringVar(&from.CertFile, "from-cert-file", "", "PEM `FILE` with a client certificate for Mesos")
	f.StringVar(&from.KeyFile, "from-key-file", "", "PEM `FILE` with that certificate's key")
	f.BoolVar(&dryRun, "dry-run", false, "show what would be copied, and change nothing")
	f.BoolVar(&overwrite, "overwrite", false, "replace values that are different in Mezzo")
	return cmd
}

// fromFlags rewrites the flag names in login errors to their --from forms.
var fromFlags = strings.NewReplacer("--master", "--from", "--principal", "--from-principal", "--secret-file", "--from-secret-file",
	"--token-file", "--from-token-file", "--ca-file", "--from-ca-file", "--cert-file", "--from-cert-file", "--key-file", "--from-key-file",
	" (is MEZZO_PRINCIPAL or MEZZO_TOKEN_FILE set?)", "")

func readMesosState(ctx context.Context, from leader.Login) (migrate.State, error) {
	c, err := from.Client()
	if err != nil {
		return nil, cli.UsageError{Err: errors.New(fromFlags.Replace(err.Error()))}
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	state, err := migrate.ReadState(ctx, &client.Client{Client: c})
	if errors.Is(err, context.Canceled) {
		return nil, err
	} else if err != nil {
		return nil, errors.New("read from Mesos: " + fromFlags.Replace(err.Error()))
	}
	return state, nil
}

func stateRows(state migrate.State, dryRun bool) cli.Rows {
	r := cli.Rows{
		Header: []string{"kind", "name", "result", "value"}, Value: append(migrate.State{}, state...),
		Empty: "Mesos has no quotas, weights or maintenance that you may see.",
	}
	for _, e := range state {
		r.Cells = append(r.Cells, []string{e.Kind, e.Name, string(e.Result), e.Value})
		if e.Result == migrate.Kept {
			r.Notes = append(r.Notes, fmt.Sprintf("The %s of %s stays %s; pass --overwrite to replace it.", e.Kind, e.Name, e.Existing))
		}
		if e.Down {
			r.Notes = append(r.Notes, e.Name+" is down in Mesos. To take it down in Mezzo, too, use `mezzo maintenance down`.")
		}
	}
	if slices.ContainsFunc(state, func(e migrate.Entry) bool {
		return strings.HasPrefix(e.Value, "guarantee") && (e.Result == migrate.Copied || e.Result == migrate.Replaced)
	}) {
		r.Notes = append(r.Notes, "Guarantees are kept free. Until enough agents have moved, other roles may get no offers.")
	}
	if dryRun {
		r.Notes = append(r.Notes, "This was a dry run: nothing has changed.")
	}
	return r
}
