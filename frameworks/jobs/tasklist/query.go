// Package tasklist chooses the tasks whose sandboxes `mezzo logs` and `mezzo cp` read, and follows those tasks as they start and end.
//
// It's a client of the scheduler's API, and imports no host package.
package tasklist

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
)

// query is a jobtask.Query with the methods that choose its tasks.
type query jobtask.Query

// known returns the job's active and ended instances that match the query's index, in launch order.
func (q query) known(s *api.Status) []*job.Instance {
	all := slices.DeleteFunc(slices.Concat(s.Ended, s.Instances), func(i *job.Instance) bool { return !q.hasIndex(i) })
	slices.SortStableFunc(all, func(a, b *job.Instance) int { return a.Launched.Compare(b.Launched) })
	return all
}

func (q query) hasIndex(i *job.Instance) bool {
	return q.Index == jobtask.AnyIndex || i.Index == q.Index
}

// choose returns the instances that match the query now. They're reported before any that start later.
func (q query) choose(s *api.Status) (chosen []*job.Instance) {
	if !q.All {
		return q.chooseOne(s, q.known(s))
	}
	byIndex := map[int][]*job.Instance{}
	for _, i := range q.known(s) {
		byIndex[i.Index] = append(byIndex[i.Index], i)
	}
	for _, index := range slices.Sorted(maps.Keys(byIndex)) {
		q.Index = index
		own := byIndex[index]
		active, _ := job.Split(own, func(i *job.Instance) bool { return i.Phase.Active() })
		switch {
		case len(active) > 0 && !q.Previous:
			chosen = append(chosen, active...)
		case len(active) > 0 || stillCounts(s, own[len(own)-1]):
			chosen = append(chosen, q.chooseOne(s, own)...)
		}
	}
	return chosen
}

// stillCounts reports whether an ended instance is still part of its job. An instance stops counting when its batch job
// is run again, or when a scale-down removes its index.
func stillCounts(s *api.Status, i *job.Instance) bool {
	if s.Type == job.Batch {
		return s.LastRun().Includes(i)
	}
	return i.Index < s.Wanted+len(s.Outcomes) || len(s.Instances) == 0
}

func (q query) chooseOne(s *api.Status, known []*job.Instance) []*job.Instance {
	now := current(known)
	if !q.Previous {
		return slices.DeleteFunc([]*job.Instance{now}, func(i *job.Instance) bool { return i == nil })
	}
	for _, i := range slices.Backward(slices.Concat([]*job.Instance{s.LastFailure}, s.Ended)) {
		if i != nil && q.hasIndex(i) && (now == nil || i.ID != now.ID) {
			return []*job.Instance{i}
		}
	}
	return nil
}

// current returns the newest instance, preferring running instances and then other active ones. It returns nil if there are none.
func current(known []*job.Instance) (best *job.Instance) {
	rank := func(i *job.Instance) int {
		switch {
		case i.Phase == job.Running:
			return 2
		case i.Phase.Active():
			return 1
		}
		return 0
	}
	for _, i := range known {
		if best == nil || rank(i) >= rank(best) {
			best = i
		}
	}
	return best
}

// whyNone returns an error that explains why choose found no instance of the job.
func (q query) whyNone(s *api.Status) error {
	what := "instance"
	if q.Previous {
		what = "previous instance"
	}
	if q.Index != jobtask.AnyIndex {
		what += fmt.Sprint(" with the index ", q.Index)
	}
	if run := s.LastRun(); q.Index != jobtask.AnyIndex && !q.Previous && q.Index < run.Array.Next && run.Array.Count > job.MaxKeptIndexes {
		return fmt.Errorf("job %s no longer has an %s: above %d indexes, the scheduler remembers only the failed ones and the latest",
			s.Name, what, job.MaxKeptIndexes)
	}
	return fmt.Errorf("job %s has no %s; see `mezzo job status -o wide %[1]s`", s.Name, what)
}

func (q query) tasks(s *api.Status, i *job.Instance) (tasks []jobtask.Task, err error) {
	base := jobtask.Task{ID: i.ID, Framework: s.Framework, Agent: i.Agent, Ended: !i.Phase.Active()}
	if q.All {
		base.Label = fmt.Sprint(strings.TrimPrefix(s.Name, q.group()), ".", i.Index)
	}
	if len(i.Containers) == 0 && (q.Task == "" || q.Task == s.MainTask) {
		return []jobtask.Task{base}, nil
	}
	wanted, names := q.Task, []string{}
	if !q.All {
		wanted = cmp.Or(wanted, s.MainTask)
	}
	for _, c := range i.Containers {
		if names = append(names, c.Name); c.Name != wanted && (wanted != "" || !q.All && len(i.Containers) > 1) {
			continue
		}
		t := base
		t.ID, t.Executor, t.Ended = i.TaskID(c.Name), i.ID, t.Ended || c.Phase != "" && !c.Phase.Active()
		if q.All {
			t.Label += "/" + c.Name
		}
		tasks = append(tasks, t)
	}
	switch {
	case len(tasks) > 0 || q.group() != "": // in a group, it's fine to find nothing here, because another job may have the task
		return tasks, nil
	case len(names) == 0:
		return nil, fmt.Errorf("instance %s has only one task; leave out --task", i.ID)
	}
	return nil, fmt.Errorf("choose one of the tasks of instance %s with --task: %s", i.ID, strings.Join(names, ", "))
}

func (q query) group() string {
	if strings.HasSuffix(q.Name, "/") {
		return q.Name
	}
	return ""
}

// isOver reports whether a job has no instances, and won't start any unless it's run again.
func isOver(s *api.Status) bool {
	switch {
	case len(s.Instances) > 0:
		return false
	case s.Type == job.Batch:
		return s.Stopped || !s.LastRun().Phase.Active()
	}
	left := s.Wanted // Wanted excludes the instances that have succeeded
	for _, outcome := range s.Outcomes {
		if outcome == job.Failed {
			left--
		}
	}
	return s.Stopped || len(s.Outcomes) > 0 && left <= 0
}
