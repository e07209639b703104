package main

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/filecheck"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const clusterApplyHelp = `Gives the settings and plugins in FILE to all machines from 'mezzo cluster init' and 'join'.
With -, it reads standard input. Each daemon checks the file first. The command shows the difference for each kind of machine, and asks.

It changes one machine of each kind, then batches, and then the masters' machines one at a time, the leader last. Tasks keep running.
A machine passes if its daemons stay healthy, and if it runs the trial container, as it did before. If a machine fails, the command
puts all machines back, and exits with 1. Without a confirmation, a machine goes back by itself after --timeout plus --healthy-for.

Machines that are off follow when they return. If the command is interrupted, run it again. Only one such command can run at a time.

It compares settings as they're written, so new contents behind file() or env() aren't a change. To roll out a new secret, give its
file a new name.

The file may also have what 'mezzo team apply' takes. The teams change after the machines, and those that the file doesn't name stay.
The first file also does what 'mezzo cluster adopt' does.`

func newClusterApply(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "apply FILE", Short: "Change the settings and plugins of all machines", Args: cli.Args(cobra.ExactArgs(1)), Long: clusterApplyHelp,
		Example: "  mezzo cluster apply --dry-run cluster.hcl\n  mezzo cluster apply cluster.hcl -m 'send logs to Loki'",
	}
	x := newClusterChange(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		source, err := textfile.ReadArgument(name, cmd.InOrStdin())
		if err != nil {
			return fmt.Errorf("read the cluster's file: %w", err)
		}
		if name == "-" {
			name = "stdin"
		}
		file, err := checkClusterFile(cmd, name, source)
		if err != nil {
			return err
		}
		var text string
		if x.teams, text, err = teamfile.Split(name, file); err != nil {
			return err
		}
		return x.run(cmd, func(s rollout.Stored) (rollout.Change, error) {
			if len(file.Groups) == 0 && s.HasMachines() { // it's more likely teams.hcl, or an empty pipe, than meant
				return rollout.Change{}, fmt.Errorf("%s has no machines block, so it would remove all settings and plugins; "+
					`to do that, add machines "all" {}. To change only teams, use `+"`mezzo team apply`", name)
			}
			change := s.ChangeTo(text)
			change.Source = string(source)
			return change, nil
		})
	}
	return cli.ForAdministrators(cmd)
}

// checkClusterFile finds the mistakes that need no cluster, and prints the warnings.
func checkClusterFile(cmd *cobra.Command, name string, source []byte) (*clusterfile.File, error) {
	file, err := clusterfile.Parse(name, source)
	if problems, found := errors.AsType[hcl.Diagnostics](err); found {
		return nil, hclfile.NewError(problems, map[string][]byte{name: source})
	}
	warnings, err := filecheck.Check(cmd.Context(), name, file)
	for _, warning := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", warning)
	}
	return file, err
}

func newClusterAdopt(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "adopt", Short: "Make a cluster from an earlier release follow the release's defaults", Args: cli.Args(cobra.NoArgs),
		Long: `Moves a cluster that 'mezzo cluster init' of an earlier release has set up to this release's defaults and shipped policies.
From then on, each release brings its own. What you have edited in a machine's files stays as that machine's own,
and edited policies stay, too.

Upgrade all machines first. The command shows what will change, asks, and changes the machines like 'mezzo cluster apply'.`,
		Example: "  mezzo cluster adopt --dry-run\n  mezzo cluster adopt",
	}
	x := newClusterChange(o, cmd)
	x.adopt = true
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return x.run(cmd, func(s rollout.Stored) (rollout.Change, error) { return s.ChangeTo(s.Document.Current.Text), nil })
	}
	return cli.ForAdministrators(cmd)
}

func newClusterRollback(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rollback [REVISION]", Short: "Go back to an earlier revision of the cluster's file", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Rolls out a revision from the history, with the same checks as 'mezzo cluster apply'. Without REVISION, it undoes the last rollout,
also an unfinished one. A rollback is a rollout, too, so a second one undoes the first. Teams and policies stay as they are.`,
		Example: "  mezzo cluster rollback\n  mezzo cluster rollback 3",
	}
	x := newClusterChange(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return x.run(cmd, rollout.Stored.Previous)
		}
		number, err := strconv.Atoi(args[0])
		if err != nil {
			return cli.UsageError{Err: fmt.Errorf("REVISION must be a number from `mezzo cluster history`, not %q", args[0])}
		}
		return x.run(cmd, func(s rollout.Stored) (rollout.Change, error) { return s.Rollback(number) })
	}
	return cli.ForAdministrators(cmd)
}

// withClusterFile makes a command read the cluster's file and its history, and then call run.
func withClusterFile(o *cli.Options, cmd *cobra.Command, run func(io.Writer, rollout.Stored) error) *cobra.Command {
	cmd.RunE = o.Connected(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		s, err := rollout.Read(cmd.Context(), c)
		if err != nil {
			return err
		}
		if len(s.Document.Assignments) > 0 {
			fmt.Fprintln(cmd.ErrOrStderr(), "Warning: a rollout is unfinished, so some machines have another revision; see `mezzo status`")
		}
		return run(cmd.OutOrStdout(), s)
	})
	return cli.ForAdministrators(cmd)
}

func newClusterExport(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export", Short: "Print the cluster's file", Args: cli.Args(cobra.NoArgs),
		Long: `Prints the current file, with its comments. It has no teams, so applying it later can't undo a change to them.
To add them, append the output of 'mezzo team export'.`,
		Example: "  mezzo cluster export >cluster.hcl\n  mezzo cluster export --revision 3 | diff - cluster.hcl",
	}
	number := cmd.Flags().Int("revision", 0, "print revision `NUMBER` from the history, instead of the current one")
	return withClusterFile(o, cmd, func(out io.Writer, s rollout.Stored) error {
		if !cmd.Flags().Changed("revision") {
			*number = s.Document.Current.Number
		}
		revision, err := s.Revision(*number)
		if err == nil {
			_, err = io.WriteString(out, revision.Text)
		}
		return err
	})
}

func newClusterHistory(o *cli.Options) *cobra.Command {
	return withClusterFile(o, &cobra.Command{
		Use: "history", Short: "List the latest rollouts of the cluster's file", Args: cli.Args(cobra.NoArgs),
		Long: fmt.Sprintf(`Lists the last %d rollouts and rollbacks, newest first. The first one that was applied is in force. The command
that rolls out fills in who and when; the master's audit log has its own record.`, rollout.MaxEntries),
		Example: "  mezzo cluster history",
	}, func(out io.Writer, s rollout.Stored) error {
		rows := cli.Rows{
			Header: []string{"revision", "time", "by", "outcome", "message"}, Empty: "No file has been applied.",
			Value: append([]rollout.Entry{}, s.History.Entries...),
		}
		for _, e := range s.History.Entries {
			if e.Rollback {
				e.Message = strings.TrimSpace("(rollback) " + e.Message)
			}
			rows.Cells = append(rows.Cells, []string{
				strconv.Itoa(e.Revision.Number), e.At.Local().Format(time.DateTime), e.By, string(e.Outcome), e.Message,
			})
		}
		if len(s.History.Entries) > 0 && s.History.Entries[0].Outcome == rollout.Failed {
			rows.Notes = []string{cli.Escape("The last rollout has failed: " + s.History.Entries[0].Reason)}
		}
		return o.Print(out, rows)
	})
}
