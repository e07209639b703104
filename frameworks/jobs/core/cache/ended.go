package cache

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// trimEnded drops all but the most recent ended instances. A batch job also keeps the last instance of each index in its latest run,
// so that users can read its output. A job with more than job.MaxKeptIndexes indexes keeps those only for permanently failed indexes.
func (e *Entry) trimEnded() {
	run, recent := e.LastRun(), len(e.Ended)-job.RecentEnded
	small := e.Spec().Type == job.Batch && *e.Spec().Count <= job.MaxKeptIndexes
	var kept []*job.Instance
	later := map[int]bool{}
	for n, i := range slices.Backward(e.Ended) {
		_, failed := slices.BinarySearch(run.Array.Failed, i.Index)
		if n >= recent || (small || failed) && run.Includes(i) && !later[i.Index] {
			kept = append(kept, i)
		}
		later[i.Index] = true
	}
	slices.Reverse(kept)
	e.Ended = kept
}
