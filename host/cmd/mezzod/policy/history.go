package policy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
)

func newPolicyHistory(p *policies) *cobra.Command {
	cmd := &cobra.Command{
		Use: "history", Short: "List the latest pushes of policies", Args: cli.Args(cobra.NoArgs),
		Long: fmt.Sprintf(`Lists the last %d pushes and rollbacks, newest first. The first one is in force. The command that pushes fills in who and when;
the master's audit log has its own record.`, policystore.Kept),
		Example: "  mezzo policy history",
	}
	return p.onCluster(cmd, func(c *policyCluster, _ []string) error {
		r := cli.Rows{Header: []string{"revision", "pushed", "by", "message"}, Empty: "No policies have been pushed.", Value: append([]policystore.Push{}, c.History...)}
		for _, entry := range c.History {
			r.Cells = append(r.Cells, []string{entry.Revision, entry.At.Local().Format(time.DateTime), entry.By, entry.Message})
		}
		return p.Print(cmd.OutOrStdout(), r)
	})
}

func newPolicyRollback(p *policies) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rollback [REVISION]", Short: "Go back to earlier policies", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Pushes a revision from the history again, with the same checks as push. The beginning of REVISION is enough. Without it, the command
undoes the last push. A rollback is a push, too, so a second one undoes the first.

` + policyPushExitCodes,
		Example: "  mezzo policy rollback\n  mezzo policy rollback 9f3c\n  sudo mezzo policy rollback --recover /etc/mezzo/master.hcl",
	}
	x := newPush(p, cmd)
	return p.onCluster(cmd, func(c *policyCluster, args []string) error {
		earlier, err := c.Previous()
		if len(args) > 0 {
			earlier, err = c.Find(args[0])
		}
		if err != nil {
			return err
		}
		files, err := c.FilesOf(cmd.Context(), c.documents, earlier)
		if err != nil {
			return err
		}
		x.message = cmp.Or(x.message, "rollback to the push of "+earlier.At.Format(time.DateTime+" MST"))
		return x.run(cmd.Context(), c, files)
	})
}

func newPolicyPull(p *policies) *cobra.Command {
	cmd := &cobra.Command{
		Use: "pull FOLDER", Short: "Save the cluster's policies in a folder", Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Saves the shared policies and their tests in FOLDER, so that you can change and push them. The folder must be new or empty.",
		Example: "  mezzo policy pull ./policies\n  mezzo policy pull ./old --revision 9f3c && diff -r old policies",
	}
	revision := cmd.Flags().String("revision", "", "take this `REVISION` from the history, instead of the one in force")
	return p.onCluster(cmd, func(c *policyCluster, args []string) error {
		files, err := c.filesAt(cmd.Context(), *revision)
		if err != nil {
			return err
		}
		switch entries, err := os.ReadDir(args[0]); {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("write policies: %w", err)
		case len(entries) > 0:
			return fmt.Errorf("%s isn't empty; choose a new folder, so that nothing is overwritten", args[0])
		}
		if err := files.Write(args[0]); err != nil {
			return err
		}
		return p.Print(cmd.OutOrStdout(), cli.Rows{
			Empty: fmt.Sprintf("Saved %s of revision %s in %s.", cli.Count(len(files), "file"), files.Revision(), args[0]),
			Value: map[string]any{"revision": files.Revision(), "files": files.Names()},
		})
	})
}

// filesAt returns the files of a revision, or the current files if revision is empty.
func (c *policyCluster) filesAt(ctx context.Context, revision string) (policyset.Set, error) {
	if revision == "" && c.Files != nil {
		return c.Files, nil
	}
	earlier, err := c.Find(revision)
	if err != nil {
		return nil, err
	}
	return c.FilesOf(ctx, c.documents, earlier)
}
