package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
)

type auditFlags struct {
	by, object, action, since, until, schedulers string
	denied                                       bool
	limit                                        int
}

func newAudit(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "audit", Short: "Search who changed what, and who was refused", GroupID: "work", Args: cli.Args(cobra.NoArgs),
		Long: `Asks all masters and job schedulers for their audit records, and shows the latest matches in the order of time. What agents did for
requests through a master is among them. Only administrators may use it.

A TIME is how long ago, such as 90m or 7d, or a local time, such as 2030-01-31 or "2030-01-31 14:00", or is in RFC 3339.

Below the table, it says how far back each daemon's records go. The exit code is 1 if a daemon didn't answer.`,
		Example: "  mezzo audit --by alice --since 24h\n  mezzo audit --denied\n  mezzo audit --object 'job shop' --action STOP_JOB -o json",
	}
	var f auditFlags
	flags := cmd.Flags()
	flags.StringVar(&f.by, "by", "", "only what this `PRINCIPAL` did")
	flags.StringVar(&f.object, "object", "", "only records whose object contains this `TEXT`")
	flags.StringVar(&f.action, "action", "", "only this `ACTION`, such as RUN_JOB")
	flags.BoolVar(&f.denied, "denied", false, "only refusals")
	flags.StringVar(&f.since, "since", "", "only records from this `TIME` on")
	flags.StringVar(&f.until, "until", "", "only records before this `TIME`")
	flags.StringVar(&f.schedulers, "scheduler", "", "`ADDRESSES` of job schedulers, if the cluster doesn't list them (env MEZZO_SCHEDULER)")
	flags.IntVarP(&f.limit, "limit", "n", audit.DefaultLimit, fmt.Sprintf("show the latest `N` records, at most %d", audit.MaxLimit))
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, _ []string) (cli.Rows, error) {
		params, err := f.params(time.Now())
		if err != nil {
			return cli.Rows{}, cli.UsageError{Err: err}
		}
		found, err := searchAudit(ctx, c, cmp.Or(f.schedulers, os.Getenv("MEZZO_SCHEDULER")), params, f.limit)
		if err != nil {
			return cli.Rows{}, err
		}
		return found.rows(), nil
	})
}

// params converts the flags to query parameters for the daemons' audit routes.
func (f *auditFlags) params(now time.Time) (url.Values, error) {
	params := url.Values{
		"principal": {f.by}, "object": {f.object}, "action": {f.action}, "denied": {strconv.FormatBool(f.denied)}, "limit": {strconv.Itoa(f.limit)},
	}
	for name, text := range map[string]string{"since": f.since, "until": f.until} {
		if text == "" {
			continue
		}
		at, ok := cli.ParseMoment(text, now)
		if !ok {
			return nil, fmt.Errorf(`--%s %q isn't a time; write it like 90m, 7d, 2030-01-31 or "2030-01-31 14:00"`, name, text)
		}
		params.Set(name, at.UTC().Format(time.RFC3339Nano))
	}
	q, err := audit.ParseQuery(params)
	if err == nil && !q.Until.IsZero() && !q.Since.Before(q.Until) {
		err = fmt.Errorf("--since %s isn't before --until %s", f.since, f.until)
	}
	return params, err
}

func (a *auditAnswer) rows() cli.Rows {
	r := cli.Rows{
		Header: []string{"time", "by", "from", "daemon", "action", "decision", "object", "daemon name", "revision"}, Details: 2,
		Empty: "No records match.", Failed: !a.Complete, Value: a, Notes: []string{""},
	}
	for _, record := range a.Records {
		what := record.Object
		if record.Command != "" {
			what += ": " + record.Command
		}
		if record.Reason != "" {
			what += " [" + record.Reason + "]"
		}
		r.Cells = append(r.Cells, []string{
			localTime(record.Time), record.Principal, record.Address, record.Kind, record.Action, record.Decision, what, record.Name, record.Revision,
		})
	}
	if a.More {
		r.Notes = append(r.Notes, "Earlier records match, too; raise --limit, or go back with --until.")
	}
	for _, s := range a.Daemons {
		r.Notes = append(r.Notes, cli.Escape(s.String()))
	}
	r.Notes = append(r.Notes, a.Warnings...)
	return r
}

// String describes which records the daemon has, or why they're missing.
func (s auditSource) String() string {
	text := "The " + s.Kind + " " + s.Name
	switch {
	case s.Error != "":
		return text + " didn't answer, so its records are missing: " + s.Error
	case s.Oldest.IsZero():
		text += " has no records"
	default:
		text += " has records since " + localTime(s.Oldest)
	}
	if !s.OldestOverflow.IsZero() {
		text += ", but all those of very busy principals only since " + localTime(s.OldestOverflow)
	}
	if s.Lost > 0 {
		text += fmt.Sprintf(". It couldn't store %s; see its log", cli.Count(s.Lost, "record"))
	}
	return text + "."
}

func localTime(t time.Time) string { return t.Local().Format(time.DateTime) }
