package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/policy"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/teamfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const teamApplyHelp = `Shows how the cluster's teams differ from those in FILE, asks, and changes them on all machines. With -, it reads
standard input. Applying the same file again changes nothing.

A team block replaces everything that the team had before, except for its quota, networks and default_network, which
change only if the block has them. A new team may use only the network "cluster", if the cluster has that. admins,
admin_groups and monitors change only if the file names them. Teams that the file doesn't name stay, unless you pass
--prune.`

// teamChange is a run of `mezzo team apply` or `mezzo team remove`.
type teamChange struct {
	o                  *cli.Options
	yes, dryRun, force bool
	// reusable lists the names of removed teams that new teams may reuse.
	reusable []string
}

func (t *teamChange) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&t.yes, "yes", "y", false, "don't ask for confirmation")
	cmd.Flags().BoolVar(&t.dryRun, "dry-run", false, "only show what would change")
	cmd.Flags().BoolVar(&t.force, "force", false, "allow the quotas that 'mezzo quota set' needs --force for, and remove teams even if no job scheduler can say whether they have jobs")
}

func newTeamApply(o *cli.Options) *cobra.Command {
	t, in := &teamChange{o: o}, hclfile.Inputs{Environment: true}
	cmd := &cobra.Command{
		Use: "apply FILE", Short: "Add and change the teams in a file", Args: cli.Args(cobra.ExactArgs(1)), Long: teamApplyHelp,
		Example: "  mezzo team apply teams.hcl\n  mezzo team apply --dry-run teams.hcl\n  mezzo team apply --yes --prune teams.hcl",
	}
	t.addFlags(cmd)
	in.AddFlags(cmd.Flags())
	prune := cmd.Flags().Bool("prune", false, "remove the teams that the file doesn't name")
	cmd.Flags().StringSliceVar(&t.reusable, "reuse-name", nil, "let a new team have the `NAME` of a removed team, and get its volumes and logs")
	var file *teamfile.File
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) { // read the file first, to report its mistakes even without a cluster
		file, err = readTeamFile(cmd.InOrStdin(), args[0], in)
		return err
	}
	return withTeams(o, cmd, func(cmd *cobra.Command, _ []string, c *teamCluster) error {
		var remove []string
		for _, name := range slices.Sorted(maps.Keys(c.Teams.Teams)) {
			if _, named := file.Teams[name]; *prune && !named && name != team.Monitoring {
				remove = append(remove, name)
			}
		}
		plan, err := file.Plan(c.Cluster, remove)
		if err != nil {
			return err
		}
		return t.run(cmd, c, plan)
	})
}

func readTeamFile(stdin io.Reader, path string, in hclfile.Inputs) (_ *teamfile.File, err error) {
	source, err := textfile.ReadArgument(path, stdin)
	if err != nil {
		return nil, fmt.Errorf("read the teams: %w", err)
	}
	if path == "-" {
		path = "stdin"
	}
	file, err := teamfile.Parse(path, source, in)
	if err == nil && len(file.Teams) == 0 && file.Admins == nil && file.AdminGroups == nil && file.Monitors == nil {
		return nil, fmt.Errorf(`%s declares nothing; add a block such as team "web" { members = ["alice"] }`, path)
	}
	return file, err
}

func newTeamRemove(o *cli.Options) *cobra.Command {
	t := &teamChange{o: o}
	cmd := &cobra.Command{
		Use: "remove NAME...", Short: "Remove teams that have no jobs", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long:    "Removes teams and their quotas. It refuses while a team has jobs or secrets. The team's volumes stay on the agents.",
		Example: "  mezzo team remove web",
	}
	t.addFlags(cmd)
	return withTeams(o, cmd, func(cmd *cobra.Command, names []string, c *teamCluster) error {
		plan, err := new(teamfile.File).Plan(c.Cluster, names)
		if err != nil {
			return err
		}
		plan.Unnamed = []string{} // this command has no file, so no team is missing from it
		return t.run(cmd, c, plan)
	})
}

// teamResult is the JSON output of a teamChange.
type teamResult struct {
	*teamfile.Plan

	Applied bool `json:"applied"`
}

func (t *teamChange) run(cmd *cobra.Command, c *teamCluster, plan *teamfile.Plan) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	if t.o.Output == "json" {
		out = cmd.ErrOrStderr()
	}
	readers, err := t.review(cmd, out, c, plan)
	if err != nil {
		return err
	}
	switch {
	case len(plan.Changes) == 0:
		return t.o.Print(cmd.OutOrStdout(), cli.Rows{Notes: []string{"Nothing changes."}, Value: teamResult{Plan: plan}})
	case t.dryRun:
		return t.o.Print(cmd.OutOrStdout(), cli.Rows{Notes: []string{"This was a dry run, so nothing has changed."}, Value: teamResult{Plan: plan}})
	case !t.yes:
		if err := cli.ConfirmChange(cmd, false, "Apply these changes?"); err != nil {
			return err
		}
		if err := t.checkRemovals(ctx, readers, plan); err != nil { // check again: a team may have gained jobs or secrets during the prompt
			return err
		}
	}
	notes, err := t.apply(ctx, c, readers, plan)
	if err != nil {
		return err
	}
	return t.o.Print(cmd.OutOrStdout(), cli.Rows{Notes: append([]string{"Applied."}, notes...), Value: teamResult{plan, true}})
}

// review shows a plan with its warnings, and returns an error if it must not be applied.
func (t *teamChange) review(cmd *cobra.Command, out io.Writer, c *teamCluster, plan *teamfile.Plan) (*teamReaders, error) {
	readers := c.findReaders(cmd.Context())
	readers.warn(plan)
	c.warnOfRunningTasks(cmd.Context(), t.o, plan)
	showTeamPlan(out, plan)
	return readers, t.check(cmd, c, readers, plan)
}

// apply carries out a plan, and waits for the job schedulers. It returns what the user should know.
func (t *teamChange) apply(ctx context.Context, c *teamCluster, readers *teamReaders, plan *teamfile.Plan) (notes []string, _ error) {
	revision, err := c.apply(ctx, plan, t.force)
	if err != nil {
		return nil, err
	}
	if late := readers.await(ctx, revision); len(late) > 0 {
		notes = append(notes, "These job schedulers don't have the change yet, so check their logs: "+display.List(late))
	}
	if plan.AddsNeighbor() {
		notes = append(notes, "Several teams share this cluster. To see whether it keeps them apart, run `mezzo doctor --security`.")
	}
	return notes, nil
}

func showTeamPlan(out io.Writer, plan *teamfile.Plan) {
	for _, change := range plan.Changes {
		fmt.Fprintln(out, change)
	}
	if len(plan.Changes) > 0 {
		fmt.Fprintln(out)
	}
	if len(plan.Unnamed) > 0 {
		fmt.Fprintf(out, "These teams aren't in the file, and stay: %s. To remove one, run `mezzo team remove NAME`.\n", display.List(plan.Unnamed))
	}
	for _, warning := range plan.Warnings {
		fmt.Fprintln(out, "Warning:", warning)
	}
}

func (t *teamChange) check(cmd *cobra.Command, c *teamCluster, readers *teamReaders, plan *teamfile.Plan) error {
	if !plan.ChangesTeams() {
		return nil
	}
	if err := plan.CheckReuse(t.reusable); err != nil {
		return err
	}
	if err := policy.CheckTeamsLockOut(cmd, c.documents, plan.Teams); err != nil {
		return err
	}
	return t.checkRemovals(cmd.Context(), readers, plan)
}

// checkRemovals returns an error if a team that the plan removes has jobs or secrets.
func (t *teamChange) checkRemovals(ctx context.Context, readers *teamReaders, plan *teamfile.Plan) error {
	var refusals []error
	for _, name := range plan.Removed() {
		switch jobs, secrets, err := readers.dataOf(ctx, name); {
		case err != nil && !t.force:
			return fmt.Errorf("find out whether team %s has jobs: %w; to remove the team anyway, pass --force", name, err)
		case len(jobs) > 0:
			refusals = append(refusals, fmt.Errorf("team %s still has jobs: %s; remove them first with `mezzo job stop --purge --team %[1]s JOB`", name, display.List(jobs)))
		case len(secrets) > 0:
			refusals = append(refusals, fmt.Errorf("team %s still has secrets: %s; delete them first with `mezzo job secret delete --team %[1]s NAME`", name, display.List(secrets)))
		}
	}
	return errors.Join(refusals...)
}

// apply carries out a plan. It returns the new revision of the teams, or "" if only quotas change. It sets the quotas
// before it writes the teams, because the master may refuse the quotas.
func (c *teamCluster) apply(ctx context.Context, plan *teamfile.Plan, force bool) (revision string, _ error) {
	if err := c.setQuotas(ctx, plan.Quotas, force); err != nil || !plan.ChangesTeams() {
		return "", err
	}
	var titles []string
	for _, change := range plan.Changes {
		titles = append(titles, change.Title())
	}
	data, _ := json.Marshal(plan.Teams) // can't fail: only strings and bools
	version, err := c.documents.Write(ctx, display.List(titles), document.Change{Key: replica.Teams, Replaces: c.version, Audience: document.Cluster, Data: data})
	if errors.Is(err, document.ErrConflict) {
		err = errors.New("somebody else has just changed them")
	}
	switch {
	case err != nil && len(plan.Quotas) > 0:
		return "", fmt.Errorf("write the teams: %w; the quotas are set already, so run the command again", err)
	case err != nil:
		return "", fmt.Errorf("write the teams: %w; run the command again", err)
	}
	return document.Document{Version: version, Data: data}.Revision(), nil
}
