package command

import (
	"context"
	"net/url"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// printDispatches lists the jobs that were started from a parameterized job (its dispatches), or the dispatches that a job
// uses as its workers. Those that have ended appear only with -o wide.
func (a *app) printDispatches(ctx context.Context, s api.Status) {
	sources := s.WorkerJobs
	if len(s.Parameters) > 0 && s.DispatchOf == "" {
		sources = []string{s.Name}
	}
	var all []job.DispatchStatus
	for _, name := range sources {
		var some []job.DispatchStatus
		_ = a.client.Get(ctx, "/v1/dispatches/"+url.PathEscape(name), &some) // can fail for a hidden job or an old scheduler
		all = append(all, some...)
	}
	all = slices.DeleteFunc(all, func(d job.DispatchStatus) bool { return d.State == job.DispatchEnded && a.output != "wide" })
	printTable("\nDISPATCH STATE ADDRESS MESSAGE", all, func(d job.DispatchStatus) []any {
		return []any{d.Job, string(d.State) + marksOf(d.Borrowing, d.Idle), d.Address, job.OneLine(d.Message)}
	})
}

func marksOf(borrowing, idle bool) string {
	switch {
	case borrowing && idle:
		return " (borrowing, idle)"
	case borrowing:
		return " (borrowing)"
	case idle:
		return " (idle)"
	}
	return ""
}
