package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const usageHelp = `Shows how many resource-hours were used: a task with 2 CPUs uses 2 CPU-hours in an hour, however busy it is. If the operator has
set prices, it also shows the cost. If your team has a monthly budget, it shows what is left. You see only what the policies let you see.

The masters record roles, principals and frameworks. The job scheduler records jobs and people. Both keep whole hours, and whole days
or months for older usage, in UTC. So the report can cover more time than you asked for.

Besides table and json, --output can be csv. Those two have memory and disk in MB-hours, and the table has them in GB-hours.`

const usageExamples = `  mezzo usage --since 30d
  mezzo usage --by job --since 7d
  mezzo usage --by framework --step 1d -o csv > usage.csv`

// usageColumns returns the columns to group by for a value of --by, or nil if the value is invalid.
func usageColumns(by string) []string {
	return map[string][]string{
		"role": {"role"}, "principal": {"principal"}, "framework": {"role", "principal", "framework"}, "job": {"team", "job"}, "person": {"team", "person"},
	}[by]
}

type usageCommand struct {
	by, since, until, step string
	jobs                   jobLookup
}

func newUsage(o *Options) *cobra.Command {
	var u usageCommand
	cmd := &cobra.Command{
		Use: "usage", Short: "Show what teams, frameworks, jobs and people have used", GroupID: "work", Args: Args(cobra.NoArgs),
		Long: usageHelp, Example: usageExamples,
		PersistentPreRunE: func(*cobra.Command, []string) error {
			if o.Output != "csv" && o.check() != nil {
				return UsageError{fmt.Errorf("--output must be table, wide, json or csv, not %q", o.Output)}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return u.run(cmd, o) },
	}
	f := cmd.Flags()
	f.StringVar(&u.by, "by", "role", "`WHAT` to add up by: role, principal, framework, job or person")
	f.StringVar(&u.since, "since", "30d", "start at this `TIME`, such as 2026-05-01 (UTC), or this long ago, such as 12h or 7d")
	f.StringVar(&u.until, "until", "", "end just before this `TIME`, or this long ago, instead of now")
	f.StringVar(&u.step, "step", "", "show a row for each `DURATION`, such as 1h or 1d")
	f.StringVar(&u.jobs.team, "team", "", "with --by job or person, show only the team with this `NAME` (env MEZZO_TEAM)")
	u.jobs.addSchedulerFlag(cmd, o)
	return cmd
}

func (u *usageCommand) run(cmd *cobra.Command, o *Options) error {
	q, err := u.request(time.Now().UTC())
	if err != nil {
		return UsageError{err}
	}
	c, err := o.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	read := readClusterUsage
	if u.ofJobs() {
		read = u.readJobUsage
	}
	report, err := read(cmd.Context(), c, q)
	if err != nil {
		return err
	}
	report.addUp(usageColumns(u.by))
	if o.Output == "csv" {
		return report.writeCSV(cmd.OutOrStdout(), usageColumns(u.by))
	}
	if !u.ofJobs() {
		ctx, cancel := context.WithTimeout(cmd.Context(), 3*time.Second)
		defer cancel()
		jobs, _ := u.readJobUsage(ctx, c, allocator.UsageRequest{Since: time.Now().UTC()}) // the cluster may have no job scheduler
		report.Budgets = jobs.Budgets
	}
	return o.Print(cmd.OutOrStdout(), report.rows(usageColumns(u.by), q.Step > 0))
}

func (u *usageCommand) ofJobs() bool { return u.by == "job" || u.by == "person" }

// request validates the flags, and builds the request from them.
func (u *usageCommand) request(now time.Time) (q allocator.UsageRequest, _ error) {
	var sinceOK, untilOK, stepOK bool
	q.Since, sinceOK = ParseMoment(u.since, now)
	q.Until, untilOK = ParseMoment(cmp.Or(u.until, "0s"), now)
	q.Step, stepOK = parseDuration(cmp.Or(u.step, "0s"))
	switch {
	case usageColumns(u.by) == nil:
		return q, fmt.Errorf("--by must be role, principal, framework, job or person, not %q", u.by)
	case u.jobs.team != "" && !u.ofJobs():
		return q, errors.New("--team needs --by job or --by person")
	case !sinceOK:
		return q, fmt.Errorf("--since must be a time such as 2026-05-01, or a duration such as 12h or 7d, not %q", u.since)
	case !untilOK:
		return q, fmt.Errorf("--until must be a time such as 2026-06-01, or a duration such as 12h or 7d, not %q", u.until)
	case !q.Since.Before(q.Until):
		return q, fmt.Errorf("--since (%s) must be before --until (%s)", q.Since.Format(time.DateTime), q.Until.Format(time.DateTime))
	case !stepOK || u.step != "" && (q.Step == 0 || q.Step%time.Hour != 0):
		return q, fmt.Errorf("--step must be whole hours or days, such as 1h or 7d, not %q", u.step)
	}
	if u.until == "" {
		q.Until = time.Time{} // leave the end open, because the cluster's clock may be ahead of ours
	}
	return q, nil
}

func readClusterUsage(ctx context.Context, c *client.Client, q allocator.UsageRequest) (usageReport, error) {
	u, err := c.RecordedUsage(ctx, q)
	report := usageReport{Since: u.Since, Until: u.Until, Prices: u.Prices, Currency: u.Currency}
	for _, r := range u.Records {
		who := usageNames{Role: r.Role, Principal: r.Principal, Framework: r.Framework}
		report.Records = append(report.Records, usageRecord{Start: r.Start, End: r.End, usageNames: who, Hours: r.Hours})
	}
	return report, err
}

// readJobUsage gets the usage from the job scheduler, and the prices from the master.
func (u *usageCommand) readJobUsage(ctx context.Context, c *client.Client, q allocator.UsageRequest) (report usageReport, _ error) {
	scheduler, err := u.jobs.scheduler()
	if err != nil {
		return report, err
	}
	if err := scheduler.Usage(ctx, q, &report); err != nil {
		return report, err
	}
	priced, err := c.RecordedUsage(ctx, allocator.UsageRequest{Since: time.Now().Add(-time.Hour)})
	if err != nil && !leader.IsStatus(err, http.StatusNotImplemented) && !leader.IsStatus(err, http.StatusNotFound) {
		return report, fmt.Errorf("ask the master for the prices: %w", err)
	}
	report.Prices, report.Currency = priced.Prices, priced.Currency
	return report, nil
}
