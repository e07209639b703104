package rollout

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// finished returns a placeholder instance for each index that won't be restarted, according to restart.when. An
// instance that is being killed during its last attempt already counts as failed.
func (g goal) finished(e *cache.Entry, staying, ending []*job.Instance) (all []*job.Instance) {
	if g.version.Spec.Restart.When != job.OnFailure {
		return nil
	}
	running, failing := job.IndexesOf(staying), map[job.Slot]bool{}
	for _, i := range ending {
		failing[i.Slot()] = failing[i.Slot()] || !i.Dismissed && e.IsLastAttempt(i)
	}
	for index := g.first; index < g.first+g.count && len(staying)+len(all) < g.count; index++ {
		i := &job.Instance{Revision: g.version.Revision, Index: index}
		if i.Phase = e.Outcomes[i.Slot()]; failing[i.Slot()] {
			i.Phase = job.Failed
		}
		if i.Phase != "" && !running[index] {
			all = append(all, i)
		}
	}
	return all
}

func succeeded(i *job.Instance) bool { return i.Phase == job.Succeeded }
