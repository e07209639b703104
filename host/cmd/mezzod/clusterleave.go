package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
)

const clusterLeaveHelp = `Takes a machine out of its cluster. Its tasks end, and its agent's certificate is revoked. A master and its job scheduler
leave their Raft groups, unless the rest would have no majority, or it's the last master. The command explains all that, and asks before it goes on.

Without NAME, this machine leaves. That needs root, but no login. Its configuration, data and volumes move into folders named old-DATE,
and it can join again at once. If it joins the same cluster, its local volumes come back. With --force, the cluster isn't asked: use that
if the cluster is gone, or to end it on its last master.
A master erases its keys, once a remaining master has confirmed that it has them.

With NAME, an administrator removes another machine, such as a dead one. NAME is its host name, its address, or the ID of its agent. If
that machine comes back, run 'mezzo cluster leave --yes' on it, too.`

var errDryRun = errors.New("dry run")

type leaveFlags struct {
	dir                 string
	sure, dryRun, force bool
}

func newClusterLeave(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "leave [NAME]", Short: "Take this machine, or a dead one, out of its cluster", Long: clusterLeaveHelp, Args: cli.Args(cobra.MaximumNArgs(1)),
		Example: "  mezzo cluster leave --yes\n  mezzo cluster leave master3 --dry-run",
	}
	var f leaveFlags
	cmd.Flags().StringVar(&f.dir, "dir", "", "the `FOLDER` that this machine was set up in")
	cmd.Flags().BoolVar(&f.sure, "yes", false, "don't ask for confirmation")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only check and explain, and exit with 0 if the machine could leave")
	cmd.Flags().BoolVar(&f.force, "force", false, "reset this machine without asking the cluster")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		text := cmd.OutOrStdout()
		if o.Output == "json" {
			text = cmd.ErrOrStderr()
		}
		d, err := f.leave(cmd, o, names, machine.LeaveOptions{Force: f.force, Confirm: f.confirm(cmd, text)})
		switch {
		case err != nil && !errors.Is(err, errDryRun):
			return err
		case o.Output == "json":
			return o.Print(cmd.OutOrStdout(), cli.Rows{Value: d})
		case err == nil:
			fmt.Fprintln(text, f.describeDeparture(d))
		}
		return nil
	}
	return cmd
}

func (f leaveFlags) confirm(cmd *cobra.Command, w io.Writer) func(string) error {
	return func(explanation string) error {
		fmt.Fprintln(w, explanation)
		if f.dryRun {
			return errDryRun
		}
		return cli.ConfirmChange(cmd, f.sure, "Take the machine out of the cluster?")
	}
}

func (f leaveFlags) leave(cmd *cobra.Command, o *cli.Options, names []string, how machine.LeaveOptions) (machine.Departure, error) {
	m, err := machine.Open(f.dir, cmd.ErrOrStderr())
	switch {
	case len(names) == 0 && err != nil:
		return machine.Departure{}, err
	case len(names) == 0 || err == nil && m.IsNamed(names[0]):
		return m.Leave(cmd.Context(), how)
	case f.force:
		return machine.Departure{}, cli.UsageError{Err: errors.New("--force resets this machine, so it takes no other machine's name")}
	}
	c, err := o.Client()
	if err != nil {
		return machine.Departure{}, err
	}
	defer c.Close()
	return machine.Remove(cmd.Context(), c, names[0], how)
}

func (f leaveFlags) describeDeparture(d machine.Departure) string {
	switch {
	case !d.Changed && f.dir == "":
		return "This machine belongs to no cluster. Nothing changed. If you have set it up with --dir, pass the same --dir here."
	case !d.Changed:
		return "This machine belongs to no cluster. Nothing changed."
	case len(d.Folders) == 0:
		return "The machine has left the cluster."
	}
	text := "The machine has left the cluster. Its files are now in " + strings.Join(d.Folders, " and ") + "."
	if len(d.Volumes) == 0 {
		return text + " Delete them when you no longer need them."
	}
	return text + " Keep them if it may join again: they have its local volumes, " + strings.Join(d.Volumes, ", ") + "."
}
