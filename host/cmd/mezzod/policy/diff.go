package policy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/host/internal/policydiff"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The exit codes of `mezzo policy diff`, besides the codes that all commands share.
const (
	exitChanged    = 3
	exitIncomplete = 4
)

// mostListed is the maximum number of lines in a section of the report, without -o wide.
const mostListed = 20

const policyDiffHelp = `Lists what the policies in the folder NEW would change, and for whom. It replays decision logs, and checks whether the
cluster's running tasks and stored jobs could still be launched. It changes nothing. What the cluster's shared policies deny
already doesn't count. If the cluster has shared teams, the new policies get them; with --no-tasks, pass --shared for that.

A LOG has lines or arrays of JSON, may be gzipped, and is standard input if it's -. Broken lines are named, and the others are still
compared. A log with only_denied can't show what is newly denied.

A decision is uncertain if the new policies read something that its entry lacks: a masked field, one that an older version didn't log, or a
result of http.send. For a list, the log has a filter instead of objects. If that passes some objects before and after, it's uncertain unless
it's known to be the same. Rules that read the time get that of the entry.

To audit tasks, you need access_mesos_log, view_framework and view_task, and for jobs manage_scheduler. A task counts as denied if no way to
run it is left, not even a user namespace. Its groups and claims are those of its framework's subscription, and unknown while the
framework is disconnected.

Exit codes: 0 nothing changes, 1 failure, 2 invalid usage, 3 something is newly denied or allowed, 4 no change was found, but something is
uncertain, a line is broken, the logs are empty, or the tasks or jobs couldn't be audited.`

func newPolicyDiff(p *policies) *cobra.Command {
	noTasks := false
	cmd := &cobra.Command{
		Use: "diff NEW [LOG]...", Short: "List what new policies would change, and for whom", Long: policyDiffHelp,
		Example: `  mezzo policy diff ./new
  mezzo policy diff ./new /var/log/mezzo/decisions.log*
  ssh master1 cat decisions.log | mezzo policy diff --no-tasks -o json ./new -`,
		Args: cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			logs := args[1:]
			if noTasks && len(logs) == 0 {
				return cli.UsageError{Err: fmt.Errorf("nothing to compare: pass a decision log, or leave out --no-tasks")}
			}
			p.shared = p.shared || !noTasks && p.config == "" && p.hasSharedTeams(cmd)
			return p.use(cmd, args[:1], "Comparing", func(_ context.Context, t *policytools.Tools, paths []string) error {
				r, err := p.diff(cmd, t, paths, logs, !noTasks)
				if err != nil {
					return err
				}
				return p.compared(cmd.OutOrStdout(), r, len(logs) > 0, !noTasks)
			})
		},
	}
	cmd.Flags().BoolVar(&noTasks, "no-tasks", false, "only replay the logs, without asking a cluster")
	return cmd
}

// diff returns what the policies at paths would change. Unless tasks is set, it doesn't ask the cluster.
func (p *policies) diff(cmd *cobra.Command, t *policytools.Tools, paths, logs []string, tasks bool) (policydiff.Report, error) {
	ctx := cmd.Context()
	d, err := policydiff.New(ctx, t, paths)
	if err != nil {
		return policydiff.Report{}, err
	}
	fill := func() error { return p.fill(cmd, d, logs, tasks) }
	if c, err := p.Client(); tasks && err == nil { // the audit of the tasks reports an error
		defer c.Close()
		current := &policyCluster{documents: replica.Client{Masters: c.Client}, config: p.config}
		if _, uses, _ := ClusterAuthorizer(ctx, c); uses.Revision == d.Revision() {
			d.Since(t, paths)
		} else if current.load(ctx) == nil {
			return current.since(ctx, d, fill)
		}
	}
	if err := fill(); err != nil {
		return policydiff.Report{}, err
	}
	return d.Finish(ctx)
}

// fill adds the decision logs to d, and if tasks is set, the running tasks and the stored jobs.
func (p *policies) fill(cmd *cobra.Command, d *policydiff.Diff, logs []string, tasks bool) error {
	for _, path := range logs {
		if err := replayLog(cmd.Context(), d, path, cmd.InOrStdin()); err != nil {
			return err
		}
	}
	if tasks {
		p.audit(cmd.Context(), d)
	}
	return nil
}

func replayLog(ctx context.Context, d *policydiff.Diff, path string, stdin io.Reader) error {
	if path == "-" {
		return d.Log(ctx, "stdin", stdin)
	}
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("read decision log: %w", err)
	}
	defer f.Close()
	return d.Log(ctx, path, f)
}

func (p *policies) launches(ctx context.Context) (io.ReadCloser, error) {
	c, err := p.Client()
	if err != nil {
		return nil, err
	}
	resp, err := c.Do(ctx, leader.Request{Method: http.MethodGet, Path: scheduler.LaunchesPath})
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_, err := leader.Read(resp)
		return nil, cmp.Or(err, fmt.Errorf("the master answered with status %d", resp.StatusCode))
	}
	return resp.Body, nil
}

// reportLines returns the text of a report. The arguments logs and tasks say whether decision logs and running tasks were compared.
func (p *policies) reportLines(r policydiff.Report, logs, tasks bool) (lines []string) {
	for _, change := range [][2]string{{contract.NewlyDenied, "newly denied"}, {contract.NewlyAllowed, "newly allowed"}, {contract.Uncertain, "uncertain"}} {
		lines = append(lines, p.groups("Decisions, "+change[1], change[0], r.Decisions)...)
		lines = append(lines, p.groups("Running tasks, "+change[1], change[0], r.Tasks)...)
		lines = append(lines, p.groups("Stored jobs, "+change[1], change[0], r.Jobs)...)
	}
	var broken []string
	for _, l := range r.Broken {
		broken = append(broken, cli.Escape(fmt.Sprintf("  %s:%d: %s", l.File, l.Line, l.Problem)))
	}
	lines = append(lines, p.section("Broken lines", broken, r.BrokenCount)...)
	if c := r.Decisions; logs {
		lines = append(lines, fmt.Sprintf("%s: %d newly denied, %d newly allowed, %d uncertain, %d unchanged. %s.",
			cli.Count(c.Total, "decision"), c.Denied, c.Allowed, c.Uncertain, c.Unchanged, cli.Count(r.BrokenCount, "broken line")))
	}
	if c := r.Tasks; tasks && (r.TasksError == "" || c.Total > 0) {
		lines = append(lines, fmt.Sprintf("%s: %d newly denied, %d uncertain, %d unchanged.",
			cli.Count(c.Total, "running task"), c.Denied, c.Uncertain, c.Unchanged))
	}
	if c := r.Jobs; c.Total > 0 {
		lines = append(lines, fmt.Sprintf("%s: %d newly denied, %d uncertain, %d unchanged.",
			cli.Count(c.Total, "stored job"), c.Denied, c.Uncertain, c.Unchanged))
	}
	return lines
}

// compared prints a report. It returns a cli.ExitError if the report shows changed decisions or is incomplete.
func (p *policies) compared(w io.Writer, r policydiff.Report, logs, tasks bool) error {
	lines := p.reportLines(r, logs, tasks)
	if r.TasksError != "" && !logs {
		return fmt.Errorf("audit running tasks: %s", r.TasksError)
	} else if r.TasksError != "" {
		lines = append(lines, "Running tasks weren't audited (--no-tasks skips them): "+r.TasksError)
	}
	if r.JobsError != "" {
		lines = append(lines, "Stored jobs weren't audited: "+cli.Escape(r.JobsError))
	}
	switch err := p.Print(w, cli.Rows{Notes: lines, Value: r}); {
	case err != nil:
		return err
	case r.Decisions.Denied+r.Decisions.Allowed+r.Tasks.Denied+r.Jobs.Denied > 0:
		return cli.ExitError(exitChanged)
	case r.Decisions.Uncertain+r.Tasks.Uncertain+r.Jobs.Uncertain+r.BrokenCount > 0,
		r.TasksError != "", r.JobsError != "", logs && r.Decisions.Total == 0:
		return cli.ExitError(exitIncomplete)
	}
	return nil
}

func (p *policies) groups(title, change string, c policydiff.Changes) []string {
	var items []string
	for _, g := range c.Groups {
		if g.Change != change {
			continue
		}
		item := fmt.Sprintf("%7d  %s by %s: %s", g.Count, cli.Escape(g.Action), cli.Escape(cmp.Or(g.Principal, "(no name)")), cli.Escape(short(g.Reason)))
		if x := g.Example; x.From != "" {
			item += "\n" + strings.Repeat(" ", 9) + cli.Escape(fmt.Sprintf("such as %s (%s)", x.Object, x.From))
		}
		for _, name := range g.Jobs {
			item += "\n" + strings.Repeat(" ", 9) + "job " + cli.Escape(name)
		}
		items = append(items, item)
	}
	return p.section(title, items, len(items))
}

// section formats one section of the report. total is the number of items before truncation.
func (p *policies) section(title string, items []string, total int) []string {
	if total == 0 {
		return nil
	}
	hint := ""
	if p.Output != "wide" && len(items) > mostListed {
		items, hint = items[:mostListed], " (-o wide lists them)"
	}
	lines := append([]string{title + ":"}, items...)
	if total > len(items) {
		lines = append(lines, fmt.Sprintf("  and %d more%s", total-len(items), hint))
	}
	return append(lines, "")
}
