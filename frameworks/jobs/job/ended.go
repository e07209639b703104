package job

const (
	// RecentEnded is how many ended instances every job keeps. The job keeps the most recent ones.
	RecentEnded = 10
	// MaxKeptIndexes is the largest count at which a batch job also keeps the last instance of every index.
	MaxKeptIndexes = 1000
)

// LatestEnded returns the most recently ended instances, at most RecentEnded of them.
func (j *Job) LatestEnded() []*Instance { return j.Ended[max(0, len(j.Ended)-RecentEnded):] }

// Includes reports whether an instance is part of the run. If an array's run resumes earlier runs, their successful instances count too.
func (r *Run) Includes(i *Instance) bool {
	return i.Run == r.Number || r.Array.Count > 0 && i.Phase == Succeeded && !i.Launched.Before(r.Array.Since)
}
