package rollout

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// byIndex reports whether each new instance replaces the old instance with the same index. It reads at_most_one from the
// job's current version, not from g.version, because that setting also applies to instances of older versions.
func (g goal) byIndex(e *cache.Entry) bool {
	return volume.Stateful(g.version) || g.version.Spec.NamesMembers() || e.Spec().AtMostOne
}

// vacant keeps only the indexes that certainly have no task, as at_most_one requires. It sets e.Waiting if it drops an index.
func (ro *Rollouts) vacant(e *cache.Entry, g goal, indexes []int) []int {
	if stranger := ro.volumes.StrangerOf(e.Name); stranger != "" && len(indexes) > 0 { // the unknown task could have any index
		e.Waiting = cmp.Or(e.Waiting, waitingForEnd(stranger))
		return nil
	}
	if why := ro.volumes.Records.AwaitedSurvey(); why != "" && len(indexes) > 0 { // any agent could run such a task
		e.Stall(why)
		return nil
	}
	if len(indexes) > 0 && !ro.cache.Due(e, e.Killing) {
		e.Waiting = cmp.Or(e.Waiting, waitingForEnd("the lost instance"))
		return nil
	}
	holders := map[int]*job.Instance{}
	for _, i := range e.Instances {
		if i.Phase.Active() {
			holders[i.Index] = i
		}
	}
	indexes = slices.DeleteFunc(indexes, func(index int) bool {
		i := holders[index]
		if i != nil && !job.Live(i) && !job.OutOfTouch(i) {
			e.Waiting = cmp.Or(e.Waiting, waitingForEnd(i.ID))
		}
		return i != nil
	})
	room := max(0, g.count-len(holders)) // instances left over from a scale-down count toward the total until they end
	if len(indexes) > room && len(holders) > 0 {
		e.Waiting = cmp.Or(e.Waiting, waitingForEnd(holders[slices.Max(slices.Collect(maps.Keys(holders)))].ID))
	}
	return indexes[:min(len(indexes), room)]
}

func waitingForEnd(task string) string {
	return "waiting for " + task + " to end, because the job has at_most_one"
}
