package policy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/internal/policydiff"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// maxPushMessage is the maximum length of a push's message, in bytes.
const maxPushMessage = 200

const policyPushExitCodes = `Exit codes: 0 success, 1 nothing was changed, 2 invalid usage, 4 the policies are stored, but some connected machines don't use them.`

const policyPushHelp = `Replaces the cluster's shared policies with those in FOLDER: its .rego, .json and .yaml files, including the tests. The authorizers
need the setting shared = true.

First, the command checks the policies and runs their tests. It shows which files change, which running tasks and stored jobs could no
longer be launched, and with --log, which past decisions would change. It refuses policies under which you couldn't push again. After the
push, it waits until all connected machines use the policies.

If the folder has shipped files from before an upgrade, the cluster keeps the newer ones, unless you pass --exact.

With --recover, neither a failed test nor a lock-out stops the push; the command doesn't look at tasks, and waits only for the leader. If your
authorizer has other settings than shared, such as package, pass its configuration with --config.

` + policyPushExitCodes

type push struct {
	*policies

	cmd         *cobra.Command
	yes, dryRun bool
	message     string
	logs        []string
	timeout     time.Duration

	cluster *policyCluster
	files   policyset.Set
	sender  client.Identity
	result  pushedJSON
}

// pushedJSON is the output of `mezzo policy push -o json`.
type pushedJSON struct {
	Revision string `json:"revision"`
	// Changed is false for a dry run, and if the cluster already had the files.
	Changed  bool                     `json:"changed"`
	Files    []policystore.FileChange `json:"files"`
	Warnings []string                 `json:"warnings,omitempty"`
	Diff     *policydiff.Report       `json:"diff,omitempty"`
	// Behind lists the connected daemons that don't use the revision yet.
	Behind []fleet.DaemonStatus `json:"behind,omitempty"`
}

func newPush(p *policies, cmd *cobra.Command) *push {
	x := &push{policies: p, cmd: cmd}
	f := cmd.Flags()
	f.BoolVarP(&x.yes, "yes", "y", false, "apply the change without asking")
	f.BoolVar(&x.dryRun, "dry-run", false, "only check the policies and show what would change")
	f.StringVarP(&x.message, "message", "m", "", "`TEXT` for the history that says why")
	f.StringArrayVar(&x.logs, "log", nil, "decision log `FILE` to replay with the new policies (repeatable)")
	f.DurationVar(&x.timeout, "timeout", 15*time.Second, "how long to wait for the machines; 0 doesn't wait")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if len(x.message) > maxPushMessage {
			return cli.UsageError{Err: fmt.Errorf("--message can have at most %d bytes", maxPushMessage)}
		}
		return nil
	}
	return x
}

func newPolicyPush(p *policies) *cobra.Command {
	cmd := &cobra.Command{
		Use: "push FOLDER", Short: "Apply policies on all machines", Long: policyPushHelp, Args: cli.Args(cobra.ExactArgs(1)),
		Example: `  mezzo policy push ./policies -m "at most 2 CPUs a task"
  mezzo policy push ./policies --dry-run --log /var/log/mezzo/decisions.log
  sudo mezzo policy push ./policies --recover /etc/mezzo/master.hcl`,
	}
	x := newPush(p, cmd)
	exact := cmd.Flags().Bool("exact", false, "push the folder as it is, even if that undoes an upgrade's update of the shipped files")
	return p.onCluster(cmd, func(c *policyCluster, args []string) error {
		files, err := readPolicyFolder(args[0])
		if err != nil {
			return err
		}
		if !*exact {
			files = x.keepUpdates(c, files)
		}
		return x.run(cmd.Context(), c, files)
	})
}

// keepUpdates returns the files to push, so that a folder from before an upgrade doesn't undo the update of the shipped policies.
func (x *push) keepUpdates(c *policyCluster, folder policyset.Set) policyset.Set {
	files, kept := c.KeepUpdates(folder)
	if len(kept) > 0 {
		x.warn("The folder would undo an upgrade's changes to " + cli.SomeOf(kept) + ", so these files stay as they are in the cluster. " +
			"Pull the policies again, or pass --exact to push the folder as it is.")
	}
	return files
}

func readPolicyFolder(folder string) (policyset.Set, error) {
	if info, err := os.Stat(folder); err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s is a file; a push replaces all policies, so pass their folder (`mezzo policy pull` gets the current ones)", folder)
	}
	files, err := policyset.Read(os.DirFS(folder))
	if err != nil {
		return nil, fmt.Errorf("read policies in %s: %w", folder, err)
	}
	for name := range files {
		if strings.HasSuffix(name, ".rego") {
			return files, nil
		}
	}
	return nil, fmt.Errorf("no .rego file in %s", folder)
}

func (x *push) run(ctx context.Context, c *policyCluster, files policyset.Set) error {
	x.cluster, x.files = c, files
	x.result.Revision, x.result.Files = files.Revision(), policystore.Compare(c.Files, files)
	if maps.Equal(c.Files, files) {
		x.sayf("The cluster already has these files, as revision %s.", x.result.Revision)
		return x.finish(ctx)
	}
	changes, err := x.prepare(ctx)
	if err != nil {
		return err
	}
	if x.dryRun {
		x.sayf("This was a dry run. Nothing was changed.")
		return x.finish(ctx)
	}
	if err := cli.ConfirmChange(x.cmd, x.yes, "Apply these policies on all machines?"); err != nil {
		return err
	}
	_, err = c.documents.Write(ctx, "push revision "+x.result.Revision+" of the policies", changes...)
	if errors.Is(err, document.ErrConflict) {
		return errors.New("somebody else has pushed policies meanwhile, so yours weren't applied; see `mezzo policy history`, and try again")
	}
	if err != nil {
		return fmt.Errorf("store the policies: %w", err)
	}
	x.result.Changed = true
	x.sayf("Pushed revision %s.", x.result.Revision)
	return x.finish(ctx)
}

// prepare reviews the policies, and returns the document changes that store them.
func (x *push) prepare(ctx context.Context) (changes []document.Change, err error) {
	by := "root with --recover"
	if !x.cluster.recovering {
		if x.sender, err = x.cluster.client().Identity(ctx); err != nil {
			return nil, err
		}
		by = cmp.Or(x.sender.Principal, "(no name)")
	}
	if changes, err = x.cluster.Changes(x.files, policystore.Push{By: by, At: time.Now(), Message: x.message}); err != nil {
		return nil, err
	}
	return changes, x.review(ctx)
}

func (x *push) finish(ctx context.Context) (err error) {
	if !x.dryRun {
		err = x.awaitMachines(ctx)
	}
	if x.Output == "json" {
		return cmp.Or(x.Print(x.cmd.OutOrStdout(), cli.Rows{Value: x.result}), err)
	}
	return err
}

// text returns the writer for human-readable output.
func (x *push) text() io.Writer {
	if x.Output == "json" {
		return x.cmd.ErrOrStderr()
	}
	return x.cmd.OutOrStdout()
}

func (x *push) sayf(format string, args ...any) { fmt.Fprintf(x.text(), format+"\n", args...) }
