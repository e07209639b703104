package cache

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// trimEnded drops old ended instances. For a batch job's latest run, it keeps each index's last instance, so users can read the output.
// If the job has more than job.MaxKeptIndexes indexes, that applies only to the indexes that have failed permanently.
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
