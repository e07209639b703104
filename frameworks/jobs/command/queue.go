package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const queueHelp = `Lists who waits for resources, in all teams, and why. You see only what the policies let you see.

The first table has the job scheduler's jobs. START estimates by when a job will have room, if the timeouts of its team's
other jobs tell. The second table has the frameworks that have told the allocator what they wait for, such as each team's
job scheduler and 'mezzo mpirun'. KEPT is what the allocator keeps free for them.

The command also works in a cluster without a job scheduler.`

// queueReport is the output of `mezzo queue -o json`.
type queueReport struct {
	Jobs       []api.QueuedJob    `json:"jobs"`
	Frameworks []waitingFramework `json:"frameworks"`
	// Incomplete says which of the two lists couldn't be read, and why.
	Incomplete []string `json:"incomplete,omitempty"`
}

type waitingFramework struct {
	allocator.Waiter

	Role string `json:"role"`
	Name string `json:"name,omitempty"`
}

func (a *app) newQueue() *cobra.Command {
	var cmd *cobra.Command
	var filter ownerFilter
	cmd = command("queue", "List who waits for resources, and why", "mezzo queue\nmezzo queue -o json", func(ctx context.Context, _ []string) error {
		report, err := a.readQueue(ctx)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("team") { // only the flag filters the list, not MEZZO_TEAM
			report.Jobs = slices.DeleteFunc(report.Jobs, func(j api.QueuedJob) bool { return j.Team != a.team })
			if len(report.Jobs) == 0 { // the team's name may be mistyped, so check that the team exists
				if err := a.client.Get(ctx, "/v1/jobs", &[]struct{}{}); err != nil {
					return err
				}
			}
		}
		if filter.isSet() {
			report.Jobs = slices.DeleteFunc(report.Jobs, func(j api.QueuedJob) bool { return filter.hides(j.Owner, j.Mine) })
			report.Frameworks = []waitingFramework{}
		}
		return a.show(report, func() { report.print(time.Now()) })
	})
	cmd.Long = queueHelp
	filter.addFlags(cmd)
	return cmd
}

// readQueue asks the scheduler and the master. It fails only if neither answers.
func (a *app) readQueue(ctx context.Context) (queueReport, error) {
	report := queueReport{Jobs: []api.QueuedJob{}, Frameworks: []waitingFramework{}}
	asked := make(chan error, 1)
	go func() { asked <- a.client.Get(ctx, "/v1/queue", &report.Jobs) }()
	frameworks, masterErr := a.waitingFrameworks(ctx)
	jobsErr := <-asked
	report.Frameworks = append(report.Frameworks, frameworks...)
	if masterErr != nil && jobsErr != nil {
		return report, fmt.Errorf("list waiting frameworks: %w\nlist waiting jobs: %w", masterErr, jobsErr)
	}
	if masterErr != nil {
		report.Incomplete = append(report.Incomplete, "frameworks aren't listed: "+masterErr.Error())
	}
	if jobsErr != nil {
		report.Incomplete = append(report.Incomplete, "jobs aren't listed: "+jobsErr.Error())
	}
	return report, ctx.Err()
}

// waitingFrameworks returns the allocator's pending requests, oldest first.
func (a *app) waitingFrameworks(ctx context.Context) (all []waitingFramework, _ error) {
	masters, err := a.logins.Client()
	if err != nil {
		return nil, err
	}
	defer masters.Close()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: "/shares"})
	if err != nil {
		return nil, err
	}
	data, err := leader.Read(response)
	if err != nil {
		return nil, err
	}
	var shares struct {
		Roles      []allocator.Share `json:"roles"`
		Frameworks map[string]string `json:"frameworks"`
	}
	if err := json.Unmarshal(data, &shares); err != nil {
		return nil, fmt.Errorf("decode the master's shares: %w", err)
	}
	for _, share := range shares.Roles {
		for _, w := range share.Waiters {
			all = append(all, waitingFramework{w, share.Role, shares.Frameworks[w.Framework]})
		}
	}
	slices.SortStableFunc(all, func(a, b waitingFramework) int { return a.Since.Compare(b.Since) })
	return all, nil
}

func (r *queueReport) print(now time.Time) {
	printTable("TEAM PLACE JOB PRIORITY NEEDS WAITED START OWNER WHY", r.Jobs, func(j api.QueuedJob) []any {
		d, place := j.Demand, "-"
		if j.Position > 0 {
			place = strconv.Itoa(j.Position)
		}
		needs := "-" // a job with no missing instances is waiting for something other than resources
		if j.Missing > 0 {
			amounts := map[string]float64{"cpus": d.CPUs, "mem": d.Mem, "disk": d.Disk, "gpus": float64(d.GPUs) + d.GPUFraction}
			needs = fmt.Sprintf("%d x %s", j.Missing, amountsText(amounts))
		}
		waited, start := timeSpan(now.Sub(d.Since)), startText(j.Start, now)
		return []any{j.Team, place, j.Name, d.Priority, needs, waited, start, cmp.Or(j.Owner, "-"), cmp.Or(j.Waiting, "-")}
	})
	if len(r.Jobs) > 0 && len(r.Frameworks) > 0 {
		say("")
	}
	printTable("ROLE FRAMEWORK NEEDS KEPT WAITED START WHY", r.Frameworks, func(f waitingFramework) []any {
		return []any{f.Role, cmp.Or(f.Name, f.Framework), amountsText(f.Wants), amountsText(f.Kept), timeSpan(now.Sub(f.Since)), startText(f.Until, now), f.Text}
	})
	if len(r.Jobs)+len(r.Frameworks) == 0 {
		say("Nothing that you may see waits for resources.")
	}
	for _, why := range r.Incomplete {
		warn("mezzo: %s", why)
	}
}

// amountsText formats resources in the syntax that flags accept, such as "cpus:2;mem:512".
func amountsText(amounts map[string]float64) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		if amounts[name] > 0 {
			parts = append(parts, name+":"+strconv.FormatFloat(amounts[name], 'f', -1, 64))
		}
	}
	return cmp.Or(strings.Join(parts, ";"), "-")
}

// timeSpan formats a duration. It omits the seconds if the duration is an hour or more.
func timeSpan(d time.Duration) string {
	if d < time.Hour {
		return max(0, d).Round(time.Second).String()
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

func startText(start, now time.Time) string {
	switch {
	case start.IsZero():
		return "-"
	case start.Sub(now) < time.Second:
		return "soon"
	}
	return "in " + timeSpan(start.Sub(now))
}
