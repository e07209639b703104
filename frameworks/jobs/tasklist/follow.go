package tasklist

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
)

// update reports the tasks that have ended or started since the last poll.
func (l *lister) update(jobs []*api.Status) error {
	l.looks++
	if err := l.sendEnds(jobs); err != nil {
		return err
	}
	for _, s := range jobs {
		for next := l.next(s); len(next) > 0; next = l.next(s) {
			tasks, err := l.take(s, next)
			if err == nil {
				err = l.send(tasks)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// sendEnds reports the tasks in l.open that have ended. An unreachable instance counts as ended once it has been replaced.
func (l *lister) sendEnds(jobs []*api.Status) error {
	active := map[string]bool{}
	for _, s := range jobs {
		for _, i := range s.Instances {
			if !replaced(s, i) {
				for _, id := range i.TaskIDs() {
					active[id] = true
				}
			}
		}
	}
	open := l.open
	l.open = nil
	for _, t := range open {
		if t.Ended, t.Width = !active[t.ID], l.width; !t.Ended {
			l.open = append(l.open, t)
		} else if err := l.report(t); err != nil {
			return err
		}
	}
	return nil
}

func replaced(s *api.Status, i *job.Instance) bool {
	return job.OutOfTouch(i) && slices.ContainsFunc(s.Instances, func(o *job.Instance) bool { return o.Index == i.Index && !job.OutOfTouch(o) })
}

// next returns the instances to report now. Unless l.All is set, a new instance is reported only after the previous one has ended.
func (l *lister) next(s *api.Status) []*job.Instance {
	unseen, _ := job.Split(l.known(s), func(i *job.Instance) bool { return !l.seen[i.ID] })
	switch {
	case l.instance != "" || len(unseen) == 0:
		return nil
	case l.All:
		return unseen
	case l.last == nil:
		return unseen[:1]
	}
	if i := find(s, l.last.ID); i != nil && i.Phase.Active() && !replaced(s, i) {
		return nil
	}
	if at := slices.IndexFunc(unseen, func(i *job.Instance) bool { return i.Index == l.last.Index }); at >= 0 {
		return unseen[at : at+1]
	}
	// If a scale-down removed the index that was being followed, switch to another running instance.
	if other := current(unseen); s.Type != job.Batch && l.last.Index >= s.Wanted+len(s.Outcomes) && other.Phase == job.Running {
		return []*job.Instance{other}
	}
	return nil
}

// goesOn reports whether more tasks may still start or end, so that the lister has to keep polling.
func (l *lister) goesOn(jobs []*api.Status) bool {
	if len(l.open) > 0 || l.instance != "" {
		return len(l.open) > 0
	}
	return slices.ContainsFunc(jobs, func(s *api.Status) bool { return len(l.next(s)) > 0 || !isOver(s) && !l.indexIsDone(s) })
}

// indexIsDone reports whether the lister follows one index of a batch job, and that index has finished for good.
func (l *lister) indexIsDone(s *api.Status) bool {
	index := l.Index
	if !l.All && l.last != nil {
		index = l.last.Index
	}
	run := s.LastRun()
	if s.Type != job.Batch || index == jobtask.AnyIndex || job.IndexesOf(s.Instances)[index] {
		return false
	}
	if a := run.Array; a.Count > 0 {
		return index >= a.Count || index < a.Next && !slices.ContainsFunc(a.Again, func(r job.Retry) bool { return r.Index == index })
	}
	return len(run.Attempts) > 0 && (index >= len(run.Attempts) || run.Attempts[index] == job.Done)
}
