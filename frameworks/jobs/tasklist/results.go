package tasklist

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// sendResults reports the task of each successful index, labeled with the index. It returns an error that lists the
// indexes without a result.
func (l *lister) sendResults(s *api.Status) error {
	if s.Type != job.Batch || l.group() != "" || l.instance != "" {
		return errors.New("--all needs the name of one batch job")
	}
	run := s.LastRun()
	if run.Number == 0 {
		return fmt.Errorf("job %s hasn't run yet", s.Name)
	}
	latest := map[int]*job.Instance{}
	for _, i := range l.known(s) {
		if run.Includes(i) {
			latest[i.Index] = i
		}
	}
	missing := map[string][]int{}
	for index := range cmp.Or(run.Count(), max(s.Count, len(latest))) {
		if why := whyNoResult(run, index, latest[index]); why != "" {
			missing[why] = append(missing[why], index)
		} else if err := l.sendResult(s, latest[index]); err != nil {
			return err
		}
	}
	var problems []error
	for _, why := range slices.Sorted(maps.Keys(missing)) {
		problems = append(problems, fmt.Errorf("index %s: %s", job.ListIndexes(missing[why]), why))
	}
	return errors.Join(problems...)
}

func (l *lister) sendResult(s *api.Status, i *job.Instance) error {
	tasks, err := l.tasks(s, i)
	if err != nil {
		return err
	}
	tasks[0].Label = strconv.Itoa(i.Index)
	if !s.Mine {
		tasks[0].Teammate = s.Owner
	}
	return l.report(tasks[0])
}

// whyNoResult says why an index has no result, or returns "" if it has one. latest is the index's newest instance in the run, or nil.
func whyNoResult(run *job.Run, index int, latest *job.Instance) string {
	waits := slices.ContainsFunc(run.Array.Again, func(r job.Retry) bool { return r.Index == index })
	switch {
	case latest != nil && latest.Phase == job.Succeeded:
		return ""
	case latest != nil && latest.Phase == job.Failed:
		return "failed; to copy its files anyway, use --index"
	case latest == nil && !waits && (index < run.Array.Next || run.Phase == job.Succeeded):
		return fmt.Sprintf("succeeded, but the scheduler no longer knows where; it remembers all indexes up to a count of %d", job.MaxKeptIndexes)
	}
	return "not finished"
}
